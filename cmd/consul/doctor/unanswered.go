package doctor

import (
	"context"
	"net/http"

	"consul.internal/cmd/consul/command"
	"consul.internal/internal/version"
	"consul.internal/rpc"
)

// unansweredZones names the agents of all datacenters that do not answer a DNS zone.
func (p *checker) unansweredZones(ctx context.Context) {
	if !p.hasLeader {
		return
	}
	var out rpc.UnansweredReply
	err := p.get(ctx, "/v1/internal/dns/unanswered", &out)
	if command.HTTPStatus(err) == http.StatusNotFound {
		if release, _ := p.self["Config"]["Version"].(string); version.IsRelease3(release) {
			p.advise("zones", "upgrade the agent, or run this command at another one",
				"the agent runs release 0.3.0, so it does not forward zones, and forwarded and secondary zones are not checked")
		}
		return // the release has no such list
	}
	if err != nil {
		out.NotAsked = []string{err.Error()}
	}
	p.show(out.Conditions())
}
