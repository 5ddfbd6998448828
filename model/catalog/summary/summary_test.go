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
		{List: Nodes, Size: 9, State: "passing"}:      "c",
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
