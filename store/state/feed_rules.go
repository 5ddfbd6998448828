package state

import (
	"cmp"
	"slices"

	"github.com/hashicorp/go-memdb"

	"consul.internal/model/catalog"
	"consul.internal/model/changefeed"
	"consul.internal/model/configentry"
)

// ruleReader builds the rules of services for the feed: the resolver, the traffic policy and the drains of each.
type ruleReader struct {
	read func(table string) *memdb.Txn
}

func (r ruleReader) entry(kind, name string) *configentry.Entry {
	e, _ := first[*configentry.Entry](r.read(tableConfig), tableConfig, primary, configKey(kind, name))
	return e
}

// shared reports whether there are rules that attach to a name only while it exists.
func (r ruleReader) shared() bool {
	_, drained := first[*catalog.Drain](r.read(tableDrains), tableDrains, primary+"_prefix", "")
	return drained || r.entry(configentry.KindTrafficPolicy, catalog.AllServices) != nil
}

// rules returns the rules of a service for DNS, or for the mesh if the service is in it. It returns nil if there are none.
// The policy "*" and drains create no name: in DNS they need an instance, a resolver or a policy of the service's own.
func (r ruleReader) rules(service string, mesh bool) *catalog.Resolver {
	var out *catalog.Resolver
	if e := r.entry(configentry.KindServiceResolver, service); e != nil && (mesh || e.AffectsDNS()) {
		out = e.Names()
	}
	policy := configentry.PolicyOf(r.entry, service)
	resolved := out != nil
	switch {
	case resolved:
	case policy != nil && policy.Own:
		out = &catalog.Resolver{Service: r.entry(configentry.KindTrafficPolicy, service).Name}
	case mesh || r.hasInstance(service):
		out = &catalog.Resolver{Service: catalog.Fold(service)}
	default:
		return nil
	}
	out.Policy = policy
	for d := range withPrefix[*catalog.Drain](r.read(tableDrains), tableDrains, primary, "") {
		if d.Affects(service) {
			out.Drains = append(out.Drains, d)
		}
	}
	if !resolved && out.Policy == nil && len(out.Drains) == 0 {
		return nil
	}
	return out
}

// Rules returns a new copy of the rules that the feed has for a service in DNS, or nil.
func (s *State) Rules(service string) *catalog.Resolver { return s.ruleReader().rules(service, false) }

func (s *State) ruleReader() ruleReader {
	tx := s.read(nil)
	return ruleReader{func(string) *memdb.Txn { return tx }}
}

func (r ruleReader) hasInstance(service string) bool {
	_, ok := first[*nameRow](r.read(tableNames), tableNames, primary, nameKey(service))
	return ok
}

// change returns the change that sets or removes the rules of a service in DNS. See virtualRow.changes for the mesh.
func (r ruleReader) change(service string) changefeed.Change {
	rules := r.rules(service, false)
	c := changefeed.Change{Op: changefeed.ResolverSet, Resolver: cmp.Or(rules, &catalog.Resolver{Service: service})}
	if rules == nil {
		c.Op = changefeed.ResolverGone
	}
	return c
}

// addConfigured adds the folded names of the services that have a resolver or a policy of their own.
func (r ruleReader) addConfigured(to *ordered) {
	for _, kind := range []string{configentry.KindServiceResolver, configentry.KindTrafficPolicy} {
		for e := range withPrefix[*configentry.Entry](r.read(tableConfig), tableConfig, primary, joinKey(kind)) {
			to.add(catalog.Fold(e.Name))
		}
	}
}

// addRegistered adds the folded names of the services that have an instance.
func (r ruleReader) addRegistered(to *ordered) {
	for row := range withPrefix[*nameRow](r.read(tableNames), tableNames, primary, "") {
		to.add(catalog.Fold(row.Name))
	}
}

// appendAll appends the rules of all services in DNS.
func (r ruleReader) appendAll(changes []changefeed.Change) []changefeed.Change {
	var services ordered
	r.addConfigured(&services)
	if r.shared() {
		r.addRegistered(&services)
	}
	for _, service := range services.list {
		if c := r.change(service); c.Op == changefeed.ResolverSet {
			changes = append(changes, c)
		}
	}
	return changes
}

// ruleChanges records whose rules a transaction may have changed.
type ruleChanges struct {
	all      bool
	services ordered  // folded names
	listed   []string // services that got their first instance or lost their last
}

// rulesChanged makes the commit feed the rules of a service, in DNS and in the mesh.
func (t *Txn) rulesChanged(service string) { t.rules.services.add(catalog.Fold(service)) }

// allRulesChanged makes the commit feed the rules of all services, in DNS and in the mesh.
func (t *Txn) allRulesChanged() { t.rules.all = true }

// appendRules appends the changed rules, and all else that has changed in the mesh.
func (t *Txn) appendRules(changes []changefeed.Change) []changefeed.Change {
	r, services := ruleReader{t.reader}, &t.rules.services
	var inMesh []*virtualRow
	if t.rules.all {
		r.addConfigured(services)
		r.addRegistered(services)
		inMesh = slices.Collect(withPrefix[*virtualRow](t.reader(tableVirtual), tableVirtual, primary, ""))
	} else {
		for _, service := range services.list {
			inMesh = append(inMesh, t.virtual(service))
		}
	}
	// The transaction may have removed the last shared rule together with a name, which then is in no table.
	if t.rules.all || len(t.rules.listed) > 0 && r.shared() {
		for _, service := range t.rules.listed {
			services.add(catalog.Fold(service))
		}
	}
	for _, service := range services.list {
		changes = append(changes, r.change(service))
	}
	for _, row := range inMesh {
		if row != nil && row.Number != 0 && !t.mesh.seen[row.Service] {
			changes = append(changes, row.meshChange(r))
		}
	}
	for _, service := range t.mesh.list {
		changes = append(changes, t.virtual(service).changes(r)...)
	}
	return changes
}
