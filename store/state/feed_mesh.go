package state

import (
	"slices"
	"time"

	"consul.internal/model/catalog"
	"consul.internal/model/changefeed"
	"consul.internal/model/configentry"
)

// entryChanged updates the virtual addresses and the feed after a config entry has changed.
func (t ConfigWriter) entryChanged(kind, name string) {
	switch kind {
	case configentry.KindServiceResolver, configentry.KindTrafficPolicy:
		if kind == configentry.KindTrafficPolicy && name == catalog.AllServices {
			t.allRulesChanged()
			t.rules.defaults = true
			return
		}
		if t.routed(name) {
			t.assignVirtual(name)
		}
		t.releaseVirtual(name)
		t.rulesChanged(name)
	case configentry.KindServiceIntentions, configentry.KindServiceDefaults:
		t.mesh.add(name)
	case configentry.KindClientNetworks:
		t.zones.list = true
	case configentry.KindProxyDefaults, configentry.KindMesh:
		t.mesh.add(catalog.AllServices)
	}
}

// routingChanged is like entryChanged, for a config entry whose Active flag is or was set.
func (t ConfigWriter) routingChanged(kind, name string) {
	switch kind {
	case configentry.KindServiceSplitter:
		// Like a resolver, a splitter keeps a service in the mesh and is part of the service's rules.
		t.entryChanged(configentry.KindServiceResolver, name)
	case configentry.KindProxyDefaults:
		t.allRulesChanged()
	}
}

// changes returns the feed changes that describe r's service in the mesh. r may be nil.
func (r *virtualRow) changes(rules ruleReader) []changefeed.Change {
	if r == nil {
		return nil
	}
	entry := rules.entry
	policy := func(entries ...*configentry.Entry) changefeed.Change {
		entries = append(entries, entry(configentry.KindServiceIntentions, r.Service))
		p := &changefeed.Policy{Service: r.Service, Entries: slices.DeleteFunc(entries, func(e *configentry.Entry) bool { return e == nil })}
		return changefeed.Change{Op: changefeed.DocumentSet, Document: &changefeed.Document{Policy: p}}
	}
	if r.Number == 0 {
		changes := []changefeed.Change{policy(entry(configentry.KindProxyDefaults, configentry.ProxyDefaultsName),
			onlyTLS(entry(configentry.KindMesh, configentry.MeshName)))}
		if c := rules.defaultsInMesh(); c.Op == changefeed.MeshSet {
			changes = append(changes, c)
		}
		return changes
	}
	return []changefeed.Change{
		policy(entry(configentry.KindServiceDefaults, r.Service)),
		{Op: changefeed.DocumentSet, Document: &changefeed.Document{Owner: &changefeed.Owner{Address: r.address(), Service: r.Service}}},
		r.meshChange(rules),
	}
}

// Mesh returns a new copy of a service's mesh routing rules. The virtual address is not filled in.
func (s *State) Mesh(service string) *changefeed.Mesh {
	rules := s.ruleReader()
	return &changefeed.Mesh{Service: service, Resolver: rules.rules(service, true), Routing: configentry.RoutingOf(rules.entry, service)}
}

// meshChange returns the feed change that sets the mesh routing rules of r's service.
func (r *virtualRow) meshChange(rules ruleReader) changefeed.Change {
	mesh := &changefeed.Mesh{Service: r.Service, Virtual: r.address(), Resolver: rules.rules(r.Service, true)}
	mesh.Routing = configentry.RoutingOf(rules.entry, r.Service)
	if e := rules.entry(configentry.KindServiceResolver, r.Service); e != nil {
		mesh.ConnectTimeout = time.Duration(e.Body.ServiceResolver.ConnectTimeout)
	}
	return changefeed.Change{Op: changefeed.MeshSet, Mesh: mesh}
}

// defaultsInMesh returns the feed change for the default traffic policy "*" in the mesh. The change sets the policy if its
// Everywhere field is true, and removes the policy otherwise.
func (r ruleReader) defaultsInMesh() changefeed.Change {
	c := changefeed.Change{Op: changefeed.MeshGone, Mesh: &changefeed.Mesh{Service: catalog.AllServices}}
	if p := configentry.PolicyOf(r.entry, catalog.AllServices); p != nil && p.Everywhere {
		c.Op, c.Mesh.Resolver = changefeed.MeshSet, &catalog.Resolver{Service: catalog.AllServices, Policy: p}
	}
	return c
}

// removals returns the changes that take r's service out of the mesh.
func (r *virtualRow) removals() []changefeed.Change {
	return []changefeed.Change{
		{Op: changefeed.MeshGone, Mesh: &changefeed.Mesh{Service: r.Service}},
		{Op: changefeed.DocumentGone, Document: &changefeed.Document{Policy: &changefeed.Policy{Service: r.Service}}},
		{Op: changefeed.DocumentGone, Document: &changefeed.Document{Owner: &changefeed.Owner{Address: r.address()}}},
	}
}

// onlyTLS reduces the mesh config entry to its TLS settings, which any peer can observe. Reading the
// rest requires mesh:read.
func onlyTLS(e *configentry.Entry) *configentry.Entry {
	if e == nil {
		return nil
	}
	return &configentry.Entry{Kind: e.Kind, Body: configentry.Body{Mesh: &configentry.Mesh{TLS: e.Body.Mesh.TLS}}}
}
