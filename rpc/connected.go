package rpc

import (
	"fmt"
	"strings"

	"consul.internal/model/catalog/summary"
	"consul.internal/model/condition"
)

var (
	// PoolConnected lists the agents that have a push session with the called server. Only servers may call it.
	PoolConnected = Method[ConnectedRequest, ConnectedReply]{Name: "Pool.Connected", Idempotent: true}
	// OperatorDisconnected lists the live client agents that have no push session with any server. The leader answers it.
	OperatorDisconnected = Method[DisconnectedRequest, DisconnectedReply]{Name: "Operator.Disconnected", Idempotent: true}
)

// ConnectedRequest carries no token.
type ConnectedRequest struct {
	Target
	Faults bool `cbor:",omitempty"` // ask for ConnectedReply.Faults instead of the sessions
}

// ConnectedReply describes the push sessions at one server.
type ConnectedReply struct {
	Nodes  []string // case-folded node names, in any order
	Faults DNSFaults
}

// DNSFaults describes the DNS failures that the servers know of on machines other than the caller's.
type DNSFaults struct {
	RefusedTokens []string       `json:",omitempty"` // the agents, servers included, whose DNS token is not valid
	DeadRecursors []DeadRecursor `json:",omitempty"`
	Twins         []Twins        `json:",omitempty"`
}

// Twins are two running agents with one node name, such as a machine and its clone.
type Twins struct {
	Node      string
	Addresses [2]string // for gossip
}

// DeadRecursor is a recursor that does not answer a server.
type DeadRecursor struct{ Node, Address string }

// DisconnectedRequest needs operator:read.
type DisconnectedRequest struct{ Target }

// DisconnectedReply is the reply of GET /v1/operator/disconnected-agents.
type DisconnectedReply struct {
	Agents []DisconnectedAgent // sorted by name; omits the nodes that the token may not read
	DNSFaults
	FullSteeredPorts []string      `json:",omitempty"` // the agents whose steered port refuses lists
	Incomplete       bool          `json:",omitempty"` // a server has not reported on its agents
	OtherCluster     *OtherCluster `json:",omitempty" cbor:",omitempty"`
}

// OtherCluster is a cluster that still ran when its data were restored into this one, and that has kept its client agents.
type OtherCluster struct {
	Servers []string
	Agent   string // the gossip address of one of its client agents
}

// DisconnectedAgent is a client agent that is alive in gossip, but cannot report its check results to any server.
type DisconnectedAgent struct{ Node, Address string }

// Conditions reports the live agents that are connected to no server, or whose DNS or steered port fails.
func (r DisconnectedReply) Conditions() (l condition.List) {
	const maxNamed = 10
	if o := r.OtherCluster; o != nil {
		l.Add(condition.RestoredBesideCluster.With(o.Agent),
			"the restored data come from a cluster that still answered at %s, so its agents have stayed there and count as failed here",
			summary.Few(o.Servers).Phrase(maxNamed))
	}
	if len(r.RefusedTokens) > 0 {
		l.Add(condition.DNSTokenRefused, "the DNS token of %s was deleted, has expired or is blocked, so lookups there return SERVFAIL",
			summary.Few(r.RefusedTokens).Phrase(maxNamed))
	}
	for _, t := range r.Twins[:min(len(r.Twins), maxNamed)] {
		l.Add(condition.NodeRunsTwice,
			"two agents run as node %s, at %s and at %s, so DNS returns only one of them at a time", t.Node, t.Addresses[0], t.Addresses[1])
	}
	if more := len(r.Twins) - maxNamed; more > 0 {
		l.Add(condition.NodeRunsTwice, "%d more nodes run twice", more)
	}
	for _, d := range r.DeadRecursors {
		l.Add(condition.ServerUpstreamDown, "the recursor %s does not answer server %s", d.Address, d.Node)
	}
	if len(r.FullSteeredPorts) > 0 {
		l.Add(condition.SteeredPortRefuses, "the steered port of %s refuses to list the services, so proxies there get no updates",
			summary.Few(r.FullSteeredPorts).Phrase(maxNamed))
	}
	if len(r.Agents) == 0 {
		return l
	}
	var names []string
	for _, a := range r.Agents[:min(len(r.Agents), maxNamed)] {
		names = append(names, fmt.Sprintf("%s (%s)", a.Node, a.Address))
	}
	if more := len(r.Agents) - len(names); more > 0 {
		names = append(names, fmt.Sprintf("%d more", more))
	}
	l.Add(condition.AgentsDisconnected,
		"these live agents are not connected to any server, so they cannot register services or follow the catalog: %s",
		strings.Join(names, ", "))
	return l
}
