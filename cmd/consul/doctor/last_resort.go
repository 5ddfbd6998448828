package doctor

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/hashicorp/consul/api"

	"consul.internal/model/catalog"
	"consul.internal/model/catalog/summary"
	"consul.internal/model/condition"
	"consul.internal/model/configentry"
)

// lastResorts warns of services whose traffic policy answers with failing instances, while a check deregisters those instances.
// The catalog lacks the definitions of agents' checks, so lastResorts sees only the checks of this agent and of external services.
func (p *checker) lastResorts(ctx context.Context) {
	if !p.hasLeader {
		return
	}
	set := p.entries(ctx, configentry.KindTrafficPolicy)
	keepsFailing := func(service string) bool {
		policy := configentry.PolicyOf(set.Get, service)
		return policy != nil && policy.LastResort == catalog.ResortCritical
	}
	if !slices.ContainsFunc(slices.Collect(maps.Keys(set[configentry.KindTrafficPolicy])), keepsFailing) {
		return
	}
	var own map[string]*catalog.Check
	var all []*catalog.Check
	q := &api.QueryOptions{AllowStale: true, Filter: `ServiceName != "" and Definition.DeregisterCriticalServiceAfter != 0`}
	_, err := p.client.Raw().Query("/v1/health/state/any", &all, q.WithContext(ctx))
	err = cmp.Or(err, p.get(ctx, "/v1/agent/check/deregistering", &own))
	p.unchecked("routing", "which checks deregister their instances", err)
	var services []string
	for _, c := range slices.AppendSeq(all, maps.Values(own)) {
		if c.ServiceName != "" && c.Definition.DeregisterCriticalServiceAfter > 0 && keepsFailing(c.ServiceName) {
			services = append(services, c.ServiceName)
		}
	}
	if len(services) == 0 {
		return
	}
	slices.Sort(services)
	p.found.Add(condition.LastResortDeregisters,
		`LastResort = "critical" keeps the failing instances of %s in the answers `+
			"only until DeregisterCriticalServiceAfter deregisters them; their programs must then register them again",
		summary.Few(slices.Compact(services)).Phrase(3))
}
