package doctor

import (
	"context"
	"net/http"
	"strings"

	"consul.internal/cmd/consul/command"
	"consul.internal/internal/version"
	"consul.internal/rpc"
)

// maxUnanswered limits the findings about agents that do not answer a DNS zone.
const maxUnanswered = 10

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
	for _, u := range out.Zones[:min(len(out.Zones), maxUnanswered)] {
		cure := u.Remedy()
		if u.Lacks == rpc.LacksZone {
			cure = "unless that is intended, " + cure
		}
		p.advise("zones", cure, "%s", u.Problem())
	}
	if more := len(out.Zones) - maxUnanswered; more > 0 {
		p.advise("zones", "correct those above, and run this command again", "there are %d more such findings", more)
	}
	if len(out.NotAsked) > 0 {
		p.advise("zones", "run this command again later, or in that datacenter",
			"could not check whether all agents answer the DNS zones: %s", strings.Join(out.NotAsked, "; "))
	}
}
