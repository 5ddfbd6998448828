package doctor

import (
	"context"

	"github.com/hashicorp/consul/api"

	"consul.internal/model/condition"
	"consul.internal/model/configentry"
)

// waitingEntries reports config entries that were stored before all servers ran release 0.3.0. Their connection routing settings
// take effect only after the entries are written again.
func (p *checker) waitingEntries(ctx context.Context) {
	if !p.hasLeader {
		return
	}
	for _, kind := range configentry.RoutingKinds() {
		var waiting []*configentry.Entry
		q := (&api.QueryOptions{AllowStale: true}).WithContext(ctx)
		if _, err := p.client.Raw().Query("/v1/internal/config/waiting/"+kind, &waiting, q); err != nil {
			return // Consul lacks the route
		}
		for _, e := range waiting {
			p.found.Add(condition.EntryWaits.With(kind, e.Name),
				"%s %q was stored before all servers ran release 0.3.0, so it does not yet split, place or balance connections",
				kind, e.Name)
		}
	}
}
