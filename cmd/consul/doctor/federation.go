package doctor

import (
	"context"
	"net/http"
	"slices"

	"github.com/hashicorp/consul/api"

	"consul.internal/cmd/consul/command"
	"consul.internal/model/condition"
)

// federation reports remote datacenters whose catalog data is stale, and any federation problems that the servers have found.
func (p *checker) federation(ctx context.Context) {
	if !p.answers || p.noServer {
		return
	}
	o, err := p.overviewOf(ctx, "")
	if err != nil {
		federated := slices.ContainsFunc(p.wan, func(m *api.AgentMember) bool { return m.Tags["dc"] != p.Node.Datacenter })
		if federated && command.HTTPStatus(err) != http.StatusNotFound { // Consul lacks the endpoint
			p.found.Add(condition.RightMissing.Under("wan").With("operator:read"),
				"could not ask a server about the other datacenters: %v", err)
		}
		return
	}
	p.overview = o
	p.show(o.Conditions())
}

// overviewOf returns the federation status as seen by a server of dc. An empty dc means the local datacenter.
func (p *checker) overviewOf(ctx context.Context, dc string) (*condition.Overview, error) {
	o := new(condition.Overview)
	if _, err := p.client.Raw().Query("/v1/operator/federation/status", o, (&api.QueryOptions{Datacenter: dc}).WithContext(ctx)); err != nil {
		return nil, err
	}
	return o, nil
}

// statusOf returns the entry for dc in o. It returns the zero value if o is nil or has no such entry.
func statusOf(o *condition.Overview, dc string) condition.Datacenter {
	if o != nil {
		for _, d := range o.Datacenters {
			if d.Datacenter == dc {
				return d
			}
		}
	}
	return condition.Datacenter{}
}

// isRelayed reports whether a datacenter's catalog data is current and arrives through an intermediate server.
func isRelayed(d condition.Datacenter) bool {
	return d.State.Current() && (d.Path == condition.PathRelayed || d.Path == condition.PathForwarded)
}
