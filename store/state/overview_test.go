package state

import (
	"encoding/json"
	"testing"

	"consul.internal/model/catalog"
)

func TestOverview(t *testing.T) {
	f := newFixture(t)
	check := func(id, service string, s catalog.Status) *catalog.Check {
		return &catalog.Check{CheckID: id, Name: id, ServiceID: service, Status: s}
	}
	f.register(reg("n1", "web", check("alive", "", catalog.Passing), check("http", "web", catalog.Warning)))
	f.register(reg("n2", "web", check("alive", "", catalog.Critical), check("http", "web", catalog.Passing)))
	f.register(reg("n3", "db"))
	all := OverviewFilter{
		Node: func(*catalog.Node) bool { return true }, Service: func(string) bool { return true }, Check: func(*catalog.Check) bool { return true },
	}
	want := func(seen OverviewFilter, want string) {
		t.Helper()
		if got, err := json.Marshal(f.Overview(seen)); err != nil || string(got) != want {
			t.Errorf("%s, %v\nwant %s", got, err, want)
		}
	}
	want(all, `{"Nodes":[{"Total":3,"Passing":2,"Warning":0,"Critical":1}],`+
		`"Services":[{"Name":"db","Total":1,"Passing":1,"Warning":0,"Critical":0},{"Name":"web","Total":2,"Passing":0,"Warning":1,"Critical":1}],`+
		`"Checks":[{"Name":"alive","Total":2,"Passing":1,"Warning":0,"Critical":1},{"Name":"http","Total":2,"Passing":1,"Warning":1,"Critical":0}]}`)
	some := all
	some.Node = func(n *catalog.Node) bool { return n.Name == "n3" }
	want(some, `{"Nodes":[{"Total":1,"Passing":1,"Warning":0,"Critical":0}],"Services":[{"Name":"db","Total":1,"Passing":1,"Warning":0,"Critical":0}],"Checks":[]}`)
}
