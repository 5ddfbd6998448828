package rpc

import "consul.internal/model/condition"

// Raft status operations, which any server can answer.
var (
	StatusLeader = Method[StatusRequest, LeaderReply]{Name: "Status.Leader", Idempotent: true}
	StatusPeers  = Method[StatusRequest, PeersReply]{Name: "Status.Peers", Idempotent: true}
)

// StatusRequest asks about a datacenter's Raft cluster.
type StatusRequest struct {
	Target
	// Awaited makes the call fail if there is no leader, so that the router retries until a leader
	// is elected.
	Awaited bool
	// Remote asks for the state of the remote datacenters in LeaderReply.Remote.
	Remote bool `cbor:",omitempty"`
}

// LeaderReply carries the leader's address (host:port) and node ID, both empty if there is no leader.
type LeaderReply struct {
	Leader, ID string
	// Remote lists the state of the remote datacenters by name, from the server's memory. Reading it needs no token, because anyone
	// may ask any datacenter for its leader anyway.
	Remote []RemoteState `cbor:",omitempty"`
	// Isolated is the name of the answering server if its disk is full or hangs. It then cannot know whether the others have a leader.
	Isolated string `cbor:",omitempty"`
	// Survivors names the stopped servers for whose data the empty servers wait. Like Isolated, it is set only with StatusRequest.Remote.
	Survivors []string `cbor:",omitempty"`
}

// RemoteState says whether a server's view of a remote datacenter is current.
type RemoteState struct {
	Datacenter string
	State      condition.State
	Connected  bool // a server of that datacenter is reachable
}

// PeersReply lists the addresses of all Raft servers.
type PeersReply struct{ Peers []string }
