package rpc

import "consul.internal/mesh/intention"

// Operations on intentions.
var (
	IntentionApply = Method[IntentionApplyRequest, IntentionApplyReply]{Name: "Intention.Apply"}
	IntentionGet   = Method[IntentionGetRequest, IntentionsReply]{Name: "Intention.Get", Idempotent: true}
	IntentionList  = Method[IntentionListRequest, IntentionsReply]{Name: "Intention.List", Idempotent: true}
	IntentionCheck = Method[IntentionCheckRequest, IntentionCheckReply]{Name: "Intention.Check", Idempotent: true}
)

// IntentionApplyRequest changes one intention. It is performed by the primary datacenter.
type IntentionApplyRequest struct {
	Target
	Op        intention.Op
	Intention intention.Intention
	// Forwarded is set by a datacenter that considers the receiver the primary.
	Forwarded bool
}

// IntentionApplyReply has the ID of the intention, if it has one.
type IntentionApplyReply struct{ ID string }

// IntentionGetRequest asks for one intention: by ID if that is set, else by its names.
type IntentionGetRequest struct {
	ReadOptions
	ID                        string
	Peer, Source, Destination string
}

// IntentionListRequest asks for the intentions that apply to one of Sources or Destinations, or
// for all if both are empty.
type IntentionListRequest struct {
	ReadOptions
	Sources, Destinations []string
}

// IntentionsReply has intentions, highest precedence first.
type IntentionsReply struct {
	ReadMeta
	Intentions []*intention.Intention
}

// IntentionCheckRequest asks whether one service may connect to another.
type IntentionCheckRequest struct {
	ReadOptions
	Source, Destination string
}

// IntentionCheckReply has the decision under the servers' default.
type IntentionCheckReply struct {
	ReadMeta
	Decision intention.Decision
}
