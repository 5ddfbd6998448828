package rpc

import "consul.internal/model/intention"

// Operations on intentions.
var (
	IntentionApply = Method[IntentionApplyRequest, IntentionApplyReply]{Name: "Intention.Apply", Where: ByHandler}
	IntentionGet   = Method[IntentionGetRequest, IntentionsReply]{Name: "Intention.Get", Idempotent: true}
	IntentionList  = Method[IntentionListRequest, IntentionsReply]{Name: "Intention.List", Idempotent: true}
	IntentionCheck = Method[IntentionCheckRequest, IntentionCheckReply]{Name: "Intention.Check", Idempotent: true}
)

// IntentionApplyRequest changes one intention. It is performed by the primary datacenter.
type IntentionApplyRequest struct {
	Target
	Op        intention.Op
	Intention intention.Intention
	ForwardFlag
}

// IntentionApplyReply carries the intention's legacy ID, if it has one.
type IntentionApplyReply struct{ ID string }

// IntentionGetRequest looks up an intention by ID or, if ID is empty, by source and destination.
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

// IntentionsReply lists intentions, highest precedence first.
type IntentionsReply struct {
	ReadMeta
	Intentions []*intention.Intention
}

// IntentionCheckRequest asks whether one service may connect to another.
type IntentionCheckRequest struct {
	ReadOptions
	Source, Destination string
}

// IntentionCheckReply carries the decision, evaluated with the servers' default policy.
type IntentionCheckReply struct {
	ReadMeta
	Decision intention.Decision
}
