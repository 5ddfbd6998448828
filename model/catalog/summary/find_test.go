package summary

import (
	"fmt"
	"strings"
	"testing"

	"consul.internal/model/catalog"
)

func TestFindings(t *testing.T) {
	long := strings.Repeat("ä", 100)
	all := Of([]*catalog.Inventory{{
		Node: &catalog.Node{Name: "n", Address: "10.0.0.1"},
		Services: []*catalog.Service{
			{ID: "web-1", Name: "web", Port: 80, Ports: catalog.ServicePorts{{Name: "http", Port: 80}, {Name: "admin", Port: 81}}},
			{ID: "db-1", Name: "db", Address: "2001:db8::1", Port: 80,
				TaggedAddresses: map[string]catalog.ServiceAddress{"wan": {Address: "192.0.2.1", Port: 443}}},
		},
		Checks: []*catalog.Check{
			{Node: "n", Name: "disk", Status: catalog.Passing, Output: "no timeout"},
			{Node: "n", Name: "sql", ServiceID: "db-1", ServiceName: "db", Status: catalog.Critical, Output: long + " TIMEOUT " + long},
		},
	}})
	find := func(c Catalog, search string) (got string) {
		for _, f := range c.Select(Query{List: Findings, Search: search, Size: 10}, nil).Findings {
			got += fmt.Sprintf("%s/%s ", f.ServiceID, f.Check)
		}
		return strings.TrimSpace(got)
	}
	for search, want := range map[string]string{
		"10.0.0.1:80": "web-1/", "10.0.0.1:81": "web-1/", "10.0.0.1:8": "", "10.0.0.11:80": "", ":80": "db-1/ web-1/", "10.0.0.1:0": "",
		"[2001:DB8:0::1]:80": "db-1/", "192.0.2.1:443": "db-1/", "Timeout": "db-1/sql /disk", "ti": "",
	} {
		if got := find(all, search); got != want {
			t.Errorf("%q finds %q, want %q", search, got, want)
		}
	}
	withoutDB := all.Readable(func(s string) bool { return s != "db" }, func(string) bool { return true })
	if got := find(withoutDB, "timeout") + " " + find(withoutDB, ":80"); got != "/disk web-1/" {
		t.Errorf("a token that may not read db finds %q", got)
	}
	near := strings.Repeat("ä", 19)
	if got, want := excerpt(long+" TIMEOUT "+long, "timeout"), "…"+near+" TIMEOUT "+near+"…"; got != want {
		t.Errorf("the excerpt is %q, want %q", got, want)
	}
}
