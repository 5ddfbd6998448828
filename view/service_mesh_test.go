package view

import (
	"testing"

	"consul.internal/model/catalog"
	"consul.internal/model/changefeed"
)

func TestFilterOfMeshSubjects(t *testing.T) {
	set := func(d changefeed.Document) changefeed.Change {
		return changefeed.Change{Op: changefeed.DocumentSet, Document: &d}
	}
	dir := NewDirectory()
	dir.Apply(changefeed.Batch{Index: 1, Changes: []changefeed.Change{
		set(changefeed.Document{Policy: &changefeed.Policy{Service: "db"}}),
		set(changefeed.Document{Policy: &changefeed.Policy{Service: "*"}}),
		set(changefeed.Document{Owner: &changefeed.Owner{Address: "240.0.0.1", Service: "db"}}),
		{Op: changefeed.MeshSet, Mesh: &changefeed.Mesh{Service: "db"}},
		{Op: changefeed.InstanceSet, Instance: &catalog.Instance{
			Node: &catalog.Node{Name: "n"}, Service: &catalog.Service{ID: "p", Name: "p", Proxy: catalog.Proxy{DestinationServiceName: "DB"}},
		}},
	}})
	policy, all, owner := PolicySubject("db"), PolicySubject("*"), Subject{KindOwner, "240.0.0.1"}
	but := func(hidden string) func(string) bool { return func(name string) bool { return name != hidden } }
	see := func(f Filter, s Subject) *changefeed.Document { return f.document(dir.documents.load(s)) }
	endpoints := func(f Filter) *Service { return f.service(dir.service(EndpointsSubject("db"))) }
	noIntentions, noService, noProxy := Filter{Intentions: but("db"), DefaultDeny: true},
		Filter{Service: but("db"), Node: but("")}, Filter{Service: but("p"), Node: but("")}
	for what, holds := range map[string]bool{
		"intentions need their right":          see(noIntentions, policy) == nil && see(Filter{}, policy) != nil,
		"instances do not":                     len(endpoints(noIntentions).Instances) == 1,
		"the default is added to a copy":       see(noIntentions, all).Policy.ACLDeny && !dir.documents.load(all).Policy.ACLDeny,
		"a hidden service has no names":        endpoints(noService) == nil && see(noService, owner) == nil,
		"a hidden proxy leaves only the rules": len(endpoints(noProxy).Instances) == 0 && see(noProxy, owner) != nil,
		"the mesh adds no service":             dir.Service("db") == nil,
	} {
		if !holds {
			t.Error("not true:", what)
		}
	}
}
