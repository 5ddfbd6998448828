package answers

import (
	"context"
	"slices"

	"consul.internal/dnsserver/authdns"
	"consul.internal/internal/cpu"
	"consul.internal/model/arrival"
	"consul.internal/model/catalog"
	"consul.internal/model/dnszone"
	"consul.internal/steer"
)

// Keeping returns the names that give this datacenter's clients an instance which a drain of any datacenter takes out. That includes the
// names that do so only at agents with only_passing. After an error, the list may be incomplete.
func (r *Resolver) Keeping(ctx context.Context, c *arrival.Change) ([]arrival.Kept, error) {
	names, err := cpu.Scan(ctx, cpu.Rows(r.state.Rows().Catalog(), ""), func(t *cpu.Turn) ([]authdns.Name, error) {
		set, scope := nameSet{}, Scope{Services: c.Services}
		if c.AllServices {
			_, scope.Queries = r.state.Queries().List(nil) // their services need not exist here
			scope.Services = []string{catalog.AllServices}
		}
		r.collect(t, set, scope)
		for service := range r.Dependents(scope.Services) {
			r.collectPorts(t, set, service)
			r.collectConnect(set, service)
		}
		return set.sorted(), nil
	})
	if err != nil {
		return nil, err
	}
	strict := *r
	strict.onlyPassing = true
	strict.chooser = strict.newChooser()
	kept := make([]arrival.Kept, len(names))
	err = each(ctx, names, func(ctx context.Context, i int) {
		for _, at := range []*Resolver{r, &strict} {
			if service := drainedIn(at.resolve(ctx, names[i], maxChain).choice, c); service != "" {
				kept[i] = at.kept(names[i], service)
				return
			}
		}
	})
	return slices.DeleteFunc(kept, func(k arrival.Kept) bool { return k.Service == "" }), err
}

// drainedIn returns the service of an instance that gets traffic although c selects it, or "".
func drainedIn(choice steer.Choice, c *arrival.Change) string {
	for _, t := range choice.Used {
		if catalog.EqualFold(t.Datacenter, c.Datacenter) && slices.ContainsFunc(t.Instances, c.Selects) {
			return t.Service
		}
	}
	return ""
}

func (r *Resolver) kept(n authdns.Name, service string) arrival.Kept {
	k := arrival.Kept{Name: dnszone.Display(n.Owner), Service: service, OnlyPassing: r.onlyPassing}
	switch n.Kind {
	case authdns.Service, authdns.Mesh:
		k.Asked = n.Label
	case authdns.Query:
		if q := r.query(n); q != nil && catalog.EqualFold(q.ID, n.Label) {
			k.Name = ""
		} else {
			k.Query = n.Label
		}
	default:
		if z := r.zoneOf(n.Owner); z != nil {
			k.Zone = dnszone.Display(z.Name)
		}
	}
	return k
}
