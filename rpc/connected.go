package rpc

import (
	"fmt"
	"strings"

	"consul.internal/model/condition"
)

var (
	// PoolConnected lists the agents that have a push session with the called server. Only servers may call it.
	PoolConnected = Method[ConnectedRequest, ConnectedReply]{Name: "Pool.Connected", Idempotent: true}
	// OperatorDisconnected lists the live client agents that have no push session with any server. The leader answers it.
	OperatorDisconnected = Method[DisconnectedRequest, DisconnectedReply]{Name: "Operator.Disconnected", Idempotent: true}
)

// ConnectedRequest carries no token.
type ConnectedRequest struct{ Target }

// ConnectedReply describes the push sessions at one server.
type ConnectedReply struct {
	Nodes   []string // case-folded node names, in any order
	Unnamed int      // number of gRPC sessions, which lack a node name; only releases before 0.3.0 open them
}

// DisconnectedRequest needs operator:read.
type DisconnectedRequest struct{ Target }

// DisconnectedReply is the reply of GET /v1/operator/disconnected-agents.
type DisconnectedReply struct {
	Agents []DisconnectedAgent // sorted by name; omits the nodes that the token may not read
}

// DisconnectedAgent is a client agent that is alive in gossip, but cannot report its check results to any server.
type DisconnectedAgent struct{ Node, Address string }

// Conditions names the live agents that are connected to no server.
func (r DisconnectedReply) Conditions() (l condition.List) {
	const maxNamed = 10
	if len(r.Agents) == 0 {
		return nil
	}
	var names []string
	for _, a := range r.Agents[:min(len(r.Agents), maxNamed)] {
		names = append(names, fmt.Sprintf("%s (%s)", a.Node, a.Address))
	}
	if more := len(r.Agents) - len(names); more > 0 {
		names = append(names, fmt.Sprintf("%d more", more))
	}
	l.Add(condition.Degraded, "agents", `allow TCP from them to the server port, and run consul doctor there, which checks their certificates; `+
		`see "When the server port is blocked" in docs/cluster.md`,
		"these live agents are connected to no server, so their instances stay in DNS whatever their checks say: %s",
		strings.Join(names, ", "))
	return l
}
