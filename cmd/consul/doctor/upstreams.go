package doctor

import (
	"context"
	"net/http"

	"consul.internal/cmd/consul/command"
	"consul.internal/dnsserver/recurse"
	"consul.internal/model/condition"
)

// upstreams has the agent probe its recursors and the servers of the forwarded zones.
func (p *checker) upstreams(ctx context.Context) {
	if p.self == nil {
		return
	}
	var all recurse.Statuses
	if err := p.get(ctx, "/v1/internal/dns/upstreams/probe", &all); err != nil {
		if command.HTTPStatus(err) != http.StatusNotFound { // 404 means Consul, or that DNS is off
			p.found.Add(condition.Unchecked.Under("upstreams"), "the agent could not probe its upstream DNS servers: %v", err)
		}
		return
	}
	p.show(all.Conditions())
}
