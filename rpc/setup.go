package rpc

import (
	"consul.internal/model/condition"
	"consul.internal/model/reach"
)

var (
	// StatusContact asks a server whether it reaches the caller, and for the settings that both must share. It needs no token,
	// because a wrong set-up often makes all tokens fail. The caller proves its membership by its node ID.
	StatusContact = Method[ContactRequest, ContactReply]{Name: "Status.Contact", Idempotent: true}
	// OperatorSetup returns what the servers of a datacenter have found wrong with their set-up. It needs operator:read, and no leader.
	OperatorSetup = Method[SetupRequest, condition.Setup]{Name: "Operator.Setup", Idempotent: true, Takes: OverviewWait}
)

// ContactRequest identifies the calling agent.
type ContactRequest struct {
	Target
	From, Node, ID string // its datacenter, node name and node ID
}

// ContactReply is empty unless the server lists the caller as a member.
type ContactReply struct {
	Listed   bool
	Settings SharedSettings
	Contact  reach.Contact // with the caller's server port
	// Stale and Refused describe the server's copy of the names of the caller's datacenter, if that is another one.
	Stale, Refused bool
	// OpenPort tells another datacenter that agents of this one keep its server port open, although it has a gossip key.
	OpenPort bool `cbor:",omitempty"`
}

// SharedSettings are the settings in which agents usually must agree.
type SharedSettings struct {
	Primary string   // "" on a client agent, and after a promotion, which overrides the files
	ACL     ACLMode  // "" if the agent cannot tell at the moment
	Domains []string // domain and alt_domain
}

// ACLMode says what an agent shows to a request without a token.
type ACLMode string

const (
	ACLsOff    ACLMode = "off"
	ACLsOpen   ACLMode = "open"   // ACLs are on, but the anonymous token may read all services and nodes
	ACLsClosed ACLMode = "closed" // names need a token
)

// SetupRequest asks for the findings of all servers.
type SetupRequest struct {
	Target
	// Local asks only for what the answering server knows already. That server then calls no other server.
	Local bool
}
