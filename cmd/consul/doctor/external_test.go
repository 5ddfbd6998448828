package doctor

import (
	"fmt"
	"strings"
	"testing"

	"github.com/hashicorp/consul/api"

	"consul.internal/cmd/consul/commandtest"
)

func TestExternalChecks(t *testing.T) {
	for status, want := range map[string][]string{
		`{"Checkers": [{"Node": "a"}]}`:              nil,
		`{"Checks": 3}`:                              {"no agent runs"},
		`{"Checks": 3, "Checkers": [{"Node": "a"}]}`: {"only a runs"},
		`{"Checks": 3, "Checkers": [{"Node": "a"}, {"Node": "b", "Overruled": true}], "NotRun": 2,
		  "Problems": [{"Node": "db", "CheckID": "tcp", "Error": "not allowed"}]}`: {
			"2 checkers share", "fail or hang at b", `check "tcp" of node "db" is not run: not allowed`, "not run: 1",
		},
	} {
		commandtest.Answering(t, map[string]string{"/v1/operator/external-checks": status})
		client, err := api.NewClient(api.DefaultConfig())
		if err != nil {
			t.Fatal(err)
		}
		p := &checker{client: client, hasLeader: true}
		p.components(t.Context())
		if len(p.found) != len(want) {
			t.Fatalf("status %s: components found %v, want %d findings", status, findings(p.found), len(want))
		}
		for i, text := range want {
			if !strings.Contains(fmt.Sprint(findings(p.found)[i]), text) {
				t.Errorf("got %v, want %q", findings(p.found)[i], text)
			}
		}
	}
}
