package rpc

import "time"

// PoolPing makes a server ping agents over their subscriptions, and returns their answers to earlier
// pings. A server answers for its own node too. Only servers may call it.
var PoolPing = Method[PingRequest, PingReply]{Name: "Pool.Ping", Idempotent: true}

// MaxPings is the maximum number of nodes in a PingRequest. It is the largest size of a gossip pool.
const MaxPings = 20_000

// PingRequest names the nodes whose agents are pinged.
type PingRequest struct {
	Target
	Nodes []PingNode
	// Direct asks the receiver to answer only for itself. A server that has taken over the pinged server's address would otherwise
	// pass the ping on to that address, and so to itself, without end.
	Direct bool `cbor:",omitempty"`
}

type PingNode struct{ Name, ID string }

// PingReply contains an entry for each node whose agent has answered.
type PingReply struct{ Answers []PingAnswer }

// PingAnswer describes the last answer of an agent.
type PingAnswer struct {
	Node   int // index in PingRequest.Nodes
	Age    time.Duration
	Synced bool // the catalog has the current status of the agent's checks
}
