package agent

import (
	"slices"

	"consul.internal/model/catalog"
)

// withoutFollowed filters out the services that were copied from a followed Consul cluster and are not registered at this agent,
// along with their checks. The leader will move these services to another node. Deregistering them here would briefly drop them
// from query results.
func (s *state) withoutFollowed(services []*catalog.Service, checks []*catalog.Check) ([]*catalog.Service, []*catalog.Check) {
	if !slices.ContainsFunc(services, (*catalog.Service).Followed) {
		return services, checks
	}
	foreign := map[string]bool{}
	for _, svc := range services {
		_, own := s.services[svc.ID]
		foreign[svc.ID] = svc.Followed() && !own
	}
	return slices.DeleteFunc(slices.Clone(services), func(svc *catalog.Service) bool { return foreign[svc.ID] }),
		slices.DeleteFunc(slices.Clone(checks), func(c *catalog.Check) bool { return foreign[c.ServiceID] })
}
