package state

import (
	"slices"

	"github.com/hashicorp/go-memdb"

	"consul.internal/model/catalog"
	"consul.internal/model/changefeed"
	"consul.internal/model/configentry"
)

// ruleReader builds each service's rules for the feed. The rules are the service's resolver, traffic policy and drains.
type ruleReader struct {
	read   func(table string) *memdb.Txn
	loaded *loadedRules // nil unless the reader comes from forAll
}

// loadedRules holds the records that the rules of all services are built from.
type loadedRules struct {
	entries    map[entryName]*configentry.Entry
	registered map[string]bool // folded names of the services with an instance
	defaults   *catalog.Policy // shared by all services without a policy of their own
	drains     []*catalog.Drain
}

// entryName identifies a config entry by its kind and its folded name.
type entryName struct{ kind, name string }

// forAll returns a reader that is cheaper if the rules of all services are needed, because it reads each table once. The tables
// must not change while it is in use, and callers must not modify the rules that it returns.
func (r ruleReader) forAll() ruleReader {
	all := &loadedRules{
		entries: map[entryName]*configentry.Entry{}, registered: map[string]bool{},
		defaults: r.policy(catalog.AllServices), drains: allDrains(r.read(tableDrains)),
	}
	for e := range withPrefix[*configentry.Entry](r.read(tableConfig), tableConfig, primary, "") {
		all.entries[entryName{e.Kind, catalog.Fold(e.Name)}] = e
	}
	for row := range withPrefix[*nameRow](r.read(tableNames), tableNames, primary, "") {
		all.registered[catalog.Fold(row.Name)] = true
	}
	return ruleReader{r.read, all}
}

// policy returns the effective traffic policy of a service, or nil.
func (r ruleReader) policy(service string) *catalog.Policy {
	if r.loaded != nil && configentry.TakesDefaults(service) && r.entry(configentry.KindTrafficPolicy, service) == nil {
		return r.loaded.defaults
	}
	return configentry.PolicyOf(r.entry, service)
}

func (r ruleReader) entry(kind, name string) *configentry.Entry {
	if r.loaded != nil {
		return r.loaded.entries[entryName{kind, catalog.Fold(name)}]
	}
	e, _ := first[*configentry.Entry](r.read(tableConfig), tableConfig, primary, configKey(kind, name))
	return e
}

// shared reports whether any rule can apply to several services: a drain, or the default traffic policy "*". These rules apply to a
// service only while the service exists.
func (r ruleReader) shared() bool {
	_, drained := first[*drainRow](r.read(tableDrains), tableDrains, primary+"_prefix", "")
	return drained || r.entry(configentry.KindTrafficPolicy, catalog.AllServices) != nil
}

// rules returns a service's rules for DNS or, if mesh is true, for the mesh. It returns nil if there are none.
//
// The traffic policy "*" and drains do not make a service name exist. They apply only if the service has an instance, a resolver or
// its own policy, or if a drain keeps its name. If the policy "*" sets Everywhere, agents receive it as the rules of a service
// named "*".
func (r ruleReader) rules(service string, mesh bool) *catalog.Resolver {
	var out *catalog.Resolver
	if e := r.entry(configentry.KindServiceResolver, service); e != nil && (mesh || e.AffectsDNS()) {
		out = e.Names()
	}
	policy := r.policy(service)
	resolved := out != nil
	switch {
	case resolved:
	case policy != nil && policy.Own:
		out = &catalog.Resolver{Service: r.entry(configentry.KindTrafficPolicy, service).Name}
	case r.hasInstance(service), mesh && r.inMesh(service):
		out = &catalog.Resolver{Service: catalog.Fold(service)}
	default:
		return r.withoutInstances(service, policy)
	}
	out.Policy, out.Drains = policy, r.drains(service)
	if !resolved && out.Policy == nil && len(out.Drains) == 0 {
		return nil
	}
	return out
}

// withoutInstances returns the rules of a service that has neither instances nor config entries, or nil. policy may be nil.
func (r ruleReader) withoutInstances(service string, policy *catalog.Policy) *catalog.Resolver {
	if policy == nil || len(policy.Failover) == 0 {
		return nil
	}
	if service == catalog.AllServices && policy.Everywhere {
		return &catalog.Resolver{Service: service, Policy: policy}
	}
	if d := r.keptBy(service); d != nil {
		return &catalog.Resolver{Service: catalog.Fold(service), Policy: policy, Drains: []*catalog.Drain{d}, Kept: true}
	}
	return nil
}

// inMesh reports whether a service is in the mesh because it has a proxy, a resolver or an active splitter.
func (r ruleReader) inMesh(service string) bool {
	_, proxied := first[*serviceRow](r.read(tableServices), tableServices, byConnect, nameKey(service))
	return proxied || r.entry(configentry.KindServiceResolver, service) != nil ||
		r.entry(configentry.KindServiceSplitter, service).IsActive()
}

// Rules returns a new copy of a service's DNS rules, as sent to the feed, or nil.
func (s *State) Rules(service string) *catalog.Resolver { return s.ruleReader().rules(service, false) }

func (s *State) ruleReader() ruleReader {
	tx := s.read(nil)
	return ruleReader{read: func(string) *memdb.Txn { return tx }}
}

func (r ruleReader) hasInstance(service string) bool {
	if r.loaded != nil {
		return r.loaded.registered[catalog.Fold(service)]
	}
	_, ok := first[*nameRow](r.read(tableNames), tableNames, primary, nameKey(service))
	return ok
}

// change returns the feed change that sets or removes a service's DNS rules. virtualRow.changes is the equivalent for the mesh.
func (r ruleReader) change(service string) changefeed.Change {
	if rules := r.rules(service, false); rules != nil {
		return changefeed.Change{Op: changefeed.ResolverSet, Resolver: rules}
	}
	return changefeed.Change{Op: changefeed.ResolverGone, Resolver: &catalog.Resolver{Service: service}}
}

// addConfigured adds to the set the case-folded names of the services that have their own resolver or traffic policy.
func (r ruleReader) addConfigured(to *orderedSet) {
	for _, kind := range []string{configentry.KindServiceResolver, configentry.KindTrafficPolicy} {
		for e := range withPrefix[*configentry.Entry](r.read(tableConfig), tableConfig, primary, joinKey(kind)) {
			to.add(catalog.Fold(e.Name))
		}
	}
}

// addRegistered adds to the set the case-folded names of all registered services, and the service names that drains keep.
func (r ruleReader) addRegistered(to *orderedSet) {
	r.addKept(to)
	for row := range withPrefix[*nameRow](r.read(tableNames), tableNames, primary, "") {
		to.add(catalog.Fold(row.Name))
	}
}

// appendAll appends a feed change for each service that has DNS rules.
func (r ruleReader) appendAll(changes []changefeed.Change) []changefeed.Change {
	var services orderedSet
	r.addConfigured(&services)
	if r.shared() {
		r = r.forAll()
		r.addRegistered(&services)
	}
	for _, service := range services.list {
		if c := r.change(service); c.Op == changefeed.ResolverSet {
			changes = append(changes, c)
		}
	}
	return changes
}

// ruleChanges records the services whose rules a transaction may have changed.
type ruleChanges struct {
	all      bool
	defaults bool       // the default traffic policy "*" has changed; implies all == true
	services orderedSet // folded names
	listed   []string   // services that got their first instance or lost their last
	// drains lists the started or ended drains that cover only a subset of the nodes. The commit looks up their services, unless the
	// feed is held.
	drains []*catalog.Drain
}

// rulesChanged makes the commit send a service's DNS and mesh rules to the feed.
func (t *Txn) rulesChanged(service string) { t.rules.services.add(catalog.Fold(service)) }

// allRulesChanged makes the commit send every service's DNS and mesh rules to the feed.
func (t *Txn) allRulesChanged() { t.rules.all = true }

// fewServices is a number of services whose rules are cheap to read one by one.
const fewServices = 64

// appendRules appends the feed changes for modified service rules and for all other modified mesh data.
func (t *Txn) appendRules(changes []changefeed.Change) []changefeed.Change {
	r, services := ruleReader{read: t.reader}, &t.rules.services
	t.coverageChanged()
	var inMesh []*virtualRow
	if t.rules.all {
		r = r.forAll()
		r.addConfigured(services)
		r.addRegistered(services)
		inMesh = slices.Collect(withPrefix[*virtualRow](t.reader(tableVirtual), tableVirtual, primary, ""))
	} else {
		for _, service := range services.list {
			inMesh = append(inMesh, t.virtual(service))
		}
	}
	// Shared rules (drains and the policy "*") apply only to existing services, so include the services that appeared or
	// disappeared. If rules.all is set, include them even if no shared rule is left. The transaction may have removed both the last
	// shared rule and a service, which no table lists any more.
	if t.rules.all || (len(t.rules.listed) > 0 && r.shared()) {
		for _, service := range t.rules.listed {
			services.add(catalog.Fold(service))
		}
	}
	if t.rules.defaults {
		services.add(catalog.AllServices)
	}
	if r.loaded == nil && len(services.list) > t.counts.Services/4+fewServices {
		r = r.forAll() // the drain of a rack or a zone reaches most services
	}
	changes = slices.Grow(changes, len(services.list)+len(inMesh))
	for _, service := range services.list {
		changes = append(changes, r.change(service))
	}
	for _, row := range inMesh {
		switch {
		case row == nil:
		case row.Number == 0 && t.rules.defaults:
			changes = append(changes, r.defaultsInMesh())
		case row.Number != 0 && !t.mesh.seen[row.Service]:
			changes = append(changes, row.meshChange(r))
		}
	}
	for _, service := range t.mesh.list {
		changes = append(changes, t.virtual(service).changes(r)...)
	}
	return changes
}
