package summary

import (
	"fmt"
	"math"
	"strings"
	"testing"

	"consul.internal/model/catalog"
)

func sample() Catalog {
	web, db := &catalog.Service{ID: "web", Name: "web", Tags: []string{"v1"}}, &catalog.Service{ID: "db", Name: "db", Tags: []string{"v10", "primary"}}
	lag := func(node string) *catalog.Check {
		return &catalog.Check{Node: node, CheckID: "lag", Name: "lag", ServiceID: "db", ServiceName: "db", Status: catalog.Warning}
	}
	return Of([]*catalog.Inventory{
		{Node: &catalog.Node{Name: "a", Address: "10.0.0.10"}, Services: []*catalog.Service{db, web},
			Checks: []*catalog.Check{{Node: "a", CheckID: "disk", Name: "disk", Status: catalog.Critical}, lag("a")}},
		{Node: &catalog.Node{Name: "b", Address: "10.0.0.9"}, Services: []*catalog.Service{db}, Checks: []*catalog.Check{lag("b")}},
		{Node: &catalog.Node{Name: "c", Address: "10.0.0.11"}},
	})
}

func TestSelect(t *testing.T) {
	for q, want := range map[Query]string{
		{List: Services, Size: 9, Tag: "PRIM"}:        "db",
		{List: Services, Size: 9, Tag: "v1"}:          "web",
		{List: Services, Size: 9, Search: "10.0.0.9"}: "db",
		{List: Services, Size: 9, Sort: "instances"}:  "web db",
		{List: Services, Size: 9}:                     "web db",
		{List: Nodes, Size: 9, State: "passing"}:      "b c",
		{List: Nodes, Size: 9, Sort: "-address"}:      "c a b",
		{List: Nodes, Size: 2, Page: math.MaxInt}:     "c",
		{List: Nodes, Size: -1, Page: -1}:             "a",
	} {
		var names []string
		for _, r := range sample().Select(q, nil).Rows {
			names = append(names, r.Name)
		}
		if got := strings.Join(names, " "); got != want {
			t.Errorf("%+v: %q, want %q", q, got, want)
		}
	}
}

func TestRowsAreCalm(t *testing.T) {
	node := func(name string, failing ...string) *catalog.Inventory {
		n := &catalog.Inventory{Node: &catalog.Node{Name: name}, Services: []*catalog.Service{
			{ID: "api", Name: "api"}, {ID: "proxy", Name: "api-proxy", Proxy: catalog.Proxy{DestinationServiceName: "api"}},
			{ID: "only-" + name, Name: "only-" + name},
		}}
		for _, id := range failing {
			c := &catalog.Check{Node: name, CheckID: id, Status: catalog.Critical}
			if id != catalog.NodeMaintenance {
				c.ServiceID, c.ServiceName = id, id
			}
			n.Checks = append(n.Checks, c)
		}
		return n
	}
	all := Of([]*catalog.Inventory{node("h1", catalog.NodeMaintenance), node("h10"), node("h2"), node("h3", "only-h3"), node("h4", "proxy")})
	for q, want := range map[Query]string{
		{List: Services}: "only-h3 critical 0, api warning 5, only-h1 maintenance 0, " +
			"only-h2 passing 0, only-h4 passing 0, only-h10 passing 0",
		{List: Services, Search: "proxy"}:      "api-proxy warning 0",
		{List: Services, Search: "api"}:        "api warning 5",
		{List: Services, State: "maintenance"}: "only-h1 maintenance 0",
		{List: Nodes}:                          "h1 maintenance 0, h3 passing 0, h4 passing 0, h2 passing 0, h10 passing 0",
	} {
		var rows []string
		q.Size = 9
		for _, r := range all.Select(q, nil).Rows {
			rows = append(rows, fmt.Sprint(r.Name, " ", r.State(), " ", r.Sidecars.All()))
		}
		if got := strings.Join(rows, ", "); got != want {
			t.Errorf("%+v:\n got %s\nwant %s", q, got, want)
		}
	}
}

func TestSidecarFollowsMaintenance(t *testing.T) {
	for _, planned := range []*catalog.Check{{CheckID: catalog.NodeMaintenance}, {CheckID: catalog.ServiceMaintenancePrefix + "db", ServiceID: "db"}} {
		planned.Node, planned.Status = "n", catalog.Critical
		all := Of([]*catalog.Inventory{{
			Node: &catalog.Node{Name: "n"},
			Services: []*catalog.Service{{ID: "db", Name: "db"}, {
				ID: "db-sidecar-proxy", Name: "db-sidecar-proxy", Proxy: catalog.Proxy{DestinationServiceName: "db", DestinationServiceID: "db"},
			}},
			Checks: []*catalog.Check{planned, {Node: "n", CheckID: "alias", ServiceID: "db-sidecar-proxy", Status: catalog.Critical}},
		}})
		rows, causes := all.Select(Query{List: Services, Size: 9}, nil).Rows, all.Select(Query{List: Causes, Size: 9}, nil).Causes
		if len(rows) != 1 || rows[0].State() != "maintenance" || len(causes) != 1 || causes[0].Check != planned || all.Nodes[0].Failing.Count != 0 {
			t.Errorf("%s: %+v, %d causes, failing %v", planned.CheckID, rows, len(causes), all.Nodes[0].Failing)
		}
	}
}

func TestNatural(t *testing.T) {
	names := []string{"", "0", "9", "a", "a-2", "A-010", "a-11", "a-11b", "a-100", "a.1", "a1", "aa", "b"}
	for n := range names[1:] {
		if Natural(names[n]) >= Natural(names[n+1]) {
			t.Errorf("%q does not sort before %q", names[n], names[n+1])
		}
	}
}

func TestCauses(t *testing.T) {
	for hidden, want := range map[string]string{
		"":   "disk [a] [web] [db]; lag [a b] [] [db]; ",
		"db": "disk [a] [web] []; ",
		"a":  "lag [b] [] [db]; ",
	} {
		readable := func(name string) bool { return name != hidden }
		got := ""
		for _, c := range sample().Readable(readable, readable).Select(Query{List: Causes, Size: 9}, nil).Causes {
			got += fmt.Sprintf("%s %v %v %v; ", c.Check.Name, c.Nodes.First, c.Down.First, c.Degraded.First)
		}
		if got != want {
			t.Errorf("without %q: %s", hidden, got)
		}
	}
}

func BenchmarkSelect(b *testing.B) {
	var all Catalog
	for n := range 10000 {
		i := &catalog.Instance{Node: &catalog.Node{Name: "n"}, Service: &catalog.Service{}}
		if n%100 == 0 {
			i.Checks = []*catalog.Check{{Status: catalog.Critical}}
		}
		all.Services = append(all.Services, Service(fmt.Sprintf("service-%05d", n), []*catalog.Instance{i}))
	}
	for b.Loop() {
		all.Select(Query{List: Services, Size: 60}, nil)
	}
}
