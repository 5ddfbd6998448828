package rpc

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
}

// LeaderReply carries the leader's address (host:port) and node ID, both empty if there is no leader.
type LeaderReply struct{ Leader, ID string }

// PeersReply lists the addresses of all Raft servers.
type PeersReply struct{ Peers []string }
