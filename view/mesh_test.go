package view

import (
	"testing"

	"consul.internal/model/catalog"
	"consul.internal/model/changefeed"
)

func TestFilterOfDerivedNames(t *testing.T) {
	dir, b := NewDirectory(), changefeed.Batch{Index: 1}
	policy, all, owner, endpoints := catalog.Policy.Of("db"), catalog.Policy.Of("*"), catalog.Owner.Of("240.0.0.1"), catalog.Endpoints.Of("db")
	for name, service := range map[string]string{policy: "db", all: "*", owner: "db", endpoints: "db"} {
		b.Changes = append(b.Changes,
			changefeed.Change{Op: changefeed.ResolverSet, Resolver: &catalog.Resolver{Service: name, Mesh: &catalog.Mesh{Service: service}}})
	}
	b.Changes = append(b.Changes, changefeed.Change{Op: changefeed.InstanceSet, Instance: &catalog.Instance{
		Node: &catalog.Node{Name: "n"}, Service: &catalog.Service{ID: "p", Name: "p", Proxy: catalog.Proxy{DestinationServiceName: "DB"}},
	}})
	dir.Apply(b)
	but := func(hidden string) func(string) bool { return func(name string) bool { return name != hidden } }
	see := func(f Filter, name string) *Service { return f.service(dir.Service(name)) }
	noIntentions, noService, noProxy := Filter{Intentions: but("db"), DefaultDeny: true},
		Filter{Service: but("db"), Node: but("")}, Filter{Service: but("p"), Node: but("")}
	for what, holds := range map[string]bool{
		"intentions need their right":          see(noIntentions, policy) == nil && see(Filter{}, policy) != nil,
		"instances do not":                     len(see(noIntentions, endpoints).Instances) == 1,
		"the default is added to a copy":       see(noIntentions, all).Mesh().ACLDeny && !dir.Service(all).Mesh().ACLDeny,
		"a hidden service has no names":        see(noService, endpoints) == nil && see(noService, owner) == nil,
		"a hidden proxy leaves only the rules": len(see(noProxy, endpoints).Instances) == 0 && see(noProxy, owner) != nil,
	} {
		if !holds {
			t.Error("not true:", what)
		}
	}
}
