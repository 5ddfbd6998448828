package api_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/hashicorp/consul/api"

	"consul.internal/dnsserver"
	"consul.internal/test/lab"
)

// TestQueryExplained checks the reasons for the answer to a prepared query, and for the refusal
// of a misspelt one.
func TestQueryExplained(t *testing.T) {
	lab.Bubble(t, func(t *testing.T) {
		_, n := lab.StartServer(t, "-dev")
		n.External(t, "n1", "web", api.HealthPassing, "a")
		n.External(t, "n2", "web", api.HealthWarning, "a")
		n.External(t, "n3", "web", api.HealthCritical, "a")
		n.External(t, "n4", "web", api.HealthPassing, "b")
		n.External(t, "n5", "web", api.HealthPassing, "c")
		id, _, err := n.Client.PreparedQuery().Create(&api.PreparedQueryDefinition{
			Name: "q", Service: api.ServiceQuery{Service: "web", Tags: []string{"!b", "a"}, OnlyPassing: true},
		}, nil)
		if err != nil {
			t.Fatal(err)
		}
		for name, reasons := range map[string][]string{
			"q": {"true it is healthy", "has OnlyPassing", "is critical", `false it has the tag "b"`,
				`false it does not have the tag "a"`, "Instances in dc1: 5"},
			"other": {"no prepared query"},
		} {
			var e dnsserver.Explanation
			if _, err := n.Client.Raw().Query("/v1/internal/dns/explain/"+name+".query.consul/SRV", &e, nil); err != nil {
				t.Fatal(err)
			}
			for _, want := range reasons {
				if got := fmt.Sprint(e.Instances, e.Note); strings.Count(got, want) != 1 {
					t.Errorf("%s: want %q once in %s", name, want, got)
				}
			}
		}
		for body, want := range map[string]string{
			`{"Servce":{"Service":"web"}}`:                `unknown field "Servce"; the nearest known field is "Service"`,
			`{"Service":{"servce":"web"}}`:                `unknown field "servce" in Service; the nearest known field is "Service"`,
			`{"Session":"","Service":{"ServiceMeta":{}}}`: "to query)",
		} {
			if _, err := n.Client.Raw().Write("/v1/query/"+id, json.RawMessage(body), nil, nil); err == nil ||
				!strings.Contains(err.Error(), want) {
				t.Errorf("writing the query %s = %v, want an error with %q", body, err, want)
			}
		}
	})
}
