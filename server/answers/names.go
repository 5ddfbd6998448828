package answers

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"consul.internal/dnsserver/authdns"
	"consul.internal/internal/cpu"
	"consul.internal/model/catalog"
	"consul.internal/model/configentry"
	"consul.internal/model/query"
	"consul.internal/server/backend"
)

// Scope says what a change touches. Only the names that depend on it are resolved.
type Scope struct {
	Services []string // catalog.AllServices selects all
	Queries  []*query.Query
	owners   []string // names in DNS zones
}

// nameSet holds parsed names by their text.
type nameSet map[string]authdns.Name

func (s nameSet) sorted() []authdns.Name {
	return slices.SortedFunc(maps.Values(s), func(a, b authdns.Name) int { return strings.Compare(a.Owner, b.Owner) })
}

// collect adds the names that depend on the scope.
func (r *Resolver) collect(t *cpu.Turn, to nameSet, scope Scope) {
	add := func(n authdns.Name, keyword string) {
		n.Owner = strings.TrimPrefix(n.Tag+".", ".") + n.Label + keyword + r.domain
		to[n.Owner] = n
	}
	addQuery := func(name string) { add(authdns.Name{Kind: authdns.Query, Label: catalog.Fold(name)}, ".query.") }
	services := r.Dependents(scope.Services)
	for service := range services {
		add(authdns.Name{Kind: authdns.Service, Label: service}, ".service.")
		_, instances := r.state.CatalogService(nil, service, false)
		if t.Rows(len(instances)) != nil {
			return
		}
		for _, i := range instances {
			for _, tag := range i.Service.Tags {
				if catalog.Resolvable(tag) {
					add(authdns.Name{Kind: authdns.Service, Label: service, Tag: catalog.Fold(tag)}, ".service.")
				}
			}
		}
	}
	_, queries := r.state.Queries().List(nil)
	queries = backend.Keep(queries, func(q *query.Query) bool { return services[catalog.Fold(q.Service.Service)] })
	for _, q := range append(queries, scope.Queries...) {
		if q.Name != "" || !q.IsTemplate() {
			addQuery(cmp.Or(q.Name, q.ID))
		}
	}
	// A template matches any number of names. Use the most common form: its prefix followed by a service name.
	for _, q := range backend.Keep(scope.Queries, (*query.Query).IsTemplate) {
		_, all := r.state.Services(nil)
		for service := range all {
			addQuery(q.Name + service)
		}
	}
	r.collectRecords(to, scope, services)
}

// Dependents returns the folded names of the given services, and of any service whose redirect, failover or split leads to one of them.
func (r *Resolver) Dependents(services []string) map[string]bool { return r.LeadingTo(services, nil) }

// LeadingTo is like Dependents, and also follows the result of Referrers.
func (r *Resolver) LeadingTo(services []string, referrers map[string][]string) map[string]bool {
	if len(services) == 0 {
		return nil
	}
	all := slices.Contains(services, catalog.AllServices)
	var start []string
	if all {
		_, registered := r.state.Services(nil)
		services = slices.AppendSeq(r.state.KeptNames(), maps.Keys(registered))
	}
	for _, service := range services {
		start = append(start, catalog.Fold(service))
	}
	sources := map[string][]string{}
	for to, from := range referrers {
		sources[to] = slices.Clip(from)
	}
	for _, kind := range []string{configentry.KindServiceResolver, configentry.KindTrafficPolicy} {
		for e := range r.state.ConfigEntries().Set().List(kind) {
			if all && e.Name != catalog.AllServices {
				start = append(start, catalog.Fold(e.Name))
			}
			for _, t := range r.state.Rules(e.Name).Targets() {
				to := catalog.Fold(t.Service)
				sources[to] = append(sources[to], catalog.Fold(e.Name))
			}
		}
	}
	return reach(start, sources)
}

// collectRecords adds the scope's names in DNS zones, and the names whose ALIAS or CNAME leads into the scope.
func (r *Resolver) collectRecords(to nameSet, scope Scope, services map[string]bool) {
	sources := map[string][]string{}
	for _, z := range r.zones {
		for s := range z.All() {
			if leads(s) {
				target := s.Target()
				sources[target] = append(sources[target], s.Name)
			}
		}
	}
	start := slices.Clone(scope.owners)
	for target, owners := range sources {
		n, touched := r.chooser.Parse(target), false
		switch n.Kind {
		case authdns.Service:
			touched = services[n.Label] || slices.Contains(scope.Services, catalog.AllServices)
		case authdns.Query:
			q := r.query(n)
			touched = q != nil && (len(scope.Queries) > 0 || services[catalog.Fold(q.Service.Service)])
		}
		if touched {
			start = append(start, owners...)
		}
	}
	for name := range reach(start, sources) {
		to[name] = authdns.Name{Owner: name}
	}
}

// reach returns the names in todo, and all names that lead to them. sources lists the names that lead directly to each name.
func reach(todo []string, sources map[string][]string) map[string]bool {
	found := map[string]bool{}
	for i := 0; i < len(todo); i++ {
		if name := todo[i]; !found[name] {
			found[name], todo = true, append(todo, sources[name]...)
		}
	}
	return found
}
