package doctor

import (
	"context"
	"net/http"

	"consul.internal/cmd/consul/command"
	"consul.internal/rpc"
)

// unansweredZones reports the agents, in any datacenter, that do not answer queries for one of the user's DNS zones.
func (p *checker) unansweredZones(ctx context.Context) {
	if !p.hasLeader {
		return
	}
	var out rpc.UnansweredReply
	err := p.get(ctx, "/v1/internal/dns/unanswered", &out)
	if command.HTTPStatus(err) == http.StatusNotFound {
		return // the agent predates this endpoint
	}
	if err != nil {
		out.NotAsked = []string{err.Error()}
	}
	p.show(out.Conditions())
}
