package doctor

import (
	"context"
	"net/http"
	"strings"

	"consul.internal/cmd/consul/command"
	"consul.internal/dnsserver/recurse"
)

// upstreams has the agent probe its recursors and the servers of the forwarded zones.
func (p *checker) upstreams(ctx context.Context) {
	const check = "upstreams"
	if p.self == nil {
		return
	}
	var all []recurse.Status
	if err := p.get(ctx, "/v1/internal/dns/upstreams/probe", &all); err != nil {
		if command.HTTPStatus(err) != http.StatusNotFound { // an older release, or DNS is off
			p.advise(check, "run consul doctor again", "the agent could not probe its upstream DNS servers: %v", err)
		}
		return
	}
	good, slowest := 0, 0.0
	for _, s := range all {
		switch {
		case s.Health == recurse.Self:
			p.advise(check, "make sure that the zone has other servers", "%s is this agent itself, and is left out", describeUpstream(&s))
		case s.Health == recurse.Down:
			p.fault(check, "check the server and the way to it, or correct its address",
				"%s does not answer: %s", describeUpstream(&s), s.ProbeError)
		case s.ProbeError != "":
			p.advise(check, "check that the server resolves names for this agent's address",
				"%s gave no usable answer to the probe: %s", describeUpstream(&s), s.ProbeError)
		default:
			good, slowest = good+1, max(slowest, s.DelaySeconds)
		}
	}
	if good > 0 {
		p.ok(check, "%d of %d upstream DNS servers answer, the slowest in %.1f ms", good, len(all), 1000*slowest)
	}
}

func describeUpstream(s *recurse.Status) string {
	text := "the DNS server " + s.Address.String()
	if s.Recursor {
		text = "the recursor " + s.Address.String()
	}
	if len(s.Zones) > 0 {
		text += " (for " + strings.Join(s.Zones, ", ") + ")"
	}
	return text
}
