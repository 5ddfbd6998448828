package state

import (
	"cmp"
	"encoding/json"
	"slices"
	"time"

	"consul.internal/model/catalog"
	"consul.internal/model/changefeed"
	"consul.internal/model/configentry"
)

// entryChanged updates the virtual addresses and the mesh feed after a config entry has changed.
func (t ConfigWriter) entryChanged(kind, name string) {
	switch kind {
	case configentry.KindServiceResolver:
		if (configSet{t}).Get(kind, name) != nil {
			t.assignVirtual(name)
		}
		t.releaseVirtual(name)
		t.mesh.add(name)
	case configentry.KindServiceIntentions, configentry.KindServiceDefaults:
		t.mesh.add(name)
	case configentry.KindProxyDefaults, configentry.KindMesh:
		t.mesh.add(catalog.AllServices)
	}
}

// changes returns the feed changes for the derived names of r's service. r may be nil.
func (r *virtualRow) changes(entry func(kind, name string) *configentry.Entry) []changefeed.Change {
	if r == nil {
		return nil
	}
	set := func(d catalog.Derived, name string, rules *catalog.Resolver, mesh catalog.Mesh) changefeed.Change {
		mesh.Service, rules = r.Service, cmp.Or(rules, new(catalog.Resolver))
		rules.Service, rules.Mesh = d.Of(name), &mesh
		return changefeed.Change{Op: changefeed.ResolverSet, Resolver: rules}
	}
	policy := func(entries ...*configentry.Entry) changefeed.Change {
		entries = append(entries, entry(configentry.KindServiceIntentions, r.Service))
		// on error, text is empty and proxies fail closed
		text, _ := json.Marshal(slices.DeleteFunc(entries, func(e *configentry.Entry) bool { return e == nil }))
		return set(catalog.Policy, r.Service, nil, catalog.Mesh{Entries: string(text)})
	}
	if r.Number == 0 {
		return []changefeed.Change{policy(entry(configentry.KindProxyDefaults, configentry.ProxyDefaultsName),
			onlyTLS(entry(configentry.KindMesh, configentry.MeshName)))}
	}
	var rules *catalog.Resolver
	endpoints := catalog.Mesh{Virtual: r.address()}
	if e := entry(configentry.KindServiceResolver, r.Service); e != nil {
		rules, endpoints.ConnectTimeout = e.Names(), time.Duration(e.Body.ServiceResolver.ConnectTimeout)
	}
	return []changefeed.Change{
		policy(entry(configentry.KindServiceDefaults, r.Service)),
		set(catalog.Owner, r.address(), nil, catalog.Mesh{}),
		set(catalog.Endpoints, r.Service, rules, endpoints),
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
