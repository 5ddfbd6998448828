package doctor

import (
	"context"
	"fmt"
	"strings"

	"consul.internal/rpc"
)

// maxDisconnected is how many disconnected agents a finding names.
const maxDisconnected = 10

// disconnectedAgents reports the live agents that the leader finds at no server.
func (p *checker) disconnectedAgents(ctx context.Context) {
	if !p.hasLeader {
		return
	}
	var out rpc.DisconnectedReply
	err := p.get(ctx, "/v1/operator/disconnected-agents", &out)
	if err != nil || len(out.Agents) == 0 {
		return // after an error, the token lacks operator:read, or the release has no such list
	}
	var names []string
	for _, a := range out.Agents[:min(len(out.Agents), maxDisconnected)] {
		names = append(names, fmt.Sprintf("%s (%s)", a.Node, a.Address))
	}
	if more := len(out.Agents) - len(names); more > 0 {
		names = append(names, fmt.Sprintf("%d more", more))
	}
	p.fault("agents", `allow TCP from them to the server port, and run consul doctor there, which checks their certificates; `+
		`see "When the server port is blocked" in docs/cluster.md`,
		"these live agents are connected to no server, so their instances stay in DNS whatever their checks say: %s",
		strings.Join(names, ", "))
}
