package steered

import (
	"context"
	"slices"

	"consul.internal/model/catalog"
	"consul.internal/steer"
	"consul.internal/view/resolve"
)

// oneIdentity narrows a choice of mesh endpoints to the asked service in one datacenter. A client such as Traefik expects a single
// identity in the certificates of a name, and fails each request to an endpoint with another one.
func (c *computation) oneIdentity(ctx context.Context, n *resolve.Name, whole steer.Choice) steer.Choice {
	foreign := func(t steer.Target) bool { return !catalog.EqualFold(t.Service, c.q.Service) }
	differs := func(t steer.Target) bool {
		return foreign(t) || !catalog.EqualFold(t.Datacenter, whole.Used[0].Datacenter)
	}
	leadsAway := len(whole.Used) == 0 && slices.ContainsFunc(whole.Targets, foreign)
	if !leadsAway && !slices.ContainsFunc(whole.Used, differs) {
		return whole
	}
	c.warn(mixedIdentities, "")
	only := func(from steer.Choice, datacenter string) steer.Choice {
		return from.Only(func(t *steer.Target, _ *catalog.Instance) bool {
			return !foreign(*t) && catalog.EqualFold(t.Datacenter, datacenter)
		})
	}
	if own := only(whole, c.q.asked()); len(own.Used) > 0 { // keeps a split among its subsets
		return own
	}
	n.Direct = true
	direct := c.choose(ctx, n)
	for _, from := range []steer.Choice{direct, whole} {
		for _, t := range from.Used {
			if !foreign(t) {
				return only(from, t.Datacenter)
			}
		}
	}
	return direct
}
