package doctor

import (
	"strings"
	"testing"

	"github.com/hashicorp/consul/api"

	"consul.internal/cmd/consul/commandtest"
)

func TestSources(t *testing.T) {
	commandtest.Answering(t, map[string]string{"/v1/agent/sources": `[
		{"Name": "a", "Compared": "2020-01-01T00:00:00Z", "Entries": 3, "Troubled": 22,
		 "Problems": [{"Object": "container web", "Error": "no port"}]},
		{"Name": "b", "Compared": "2020-01-01T00:00:00Z", "Error": "connection refused"},
		{"Name": "c"}]`})
	client, err := api.NewClient(api.DefaultConfig())
	if err != nil {
		t.Fatal(err)
	}
	p := &checker{client: client, self: map[string]map[string]any{}}
	p.components(t.Context())
	want := []Finding{
		{Level: OK, Text: "a is current (entries: 3)"},
		{Level: Advice, Text: "a: container web: no port"},
		{Level: Advice, Text: "a has more objects with a problem: 21"},
		{Level: Fault, Text: "b cannot be read, so its entries stay as they are: connection refused"},
		{Level: Advice, Text: "c has not been read yet"},
	}
	if len(p.found) != len(want) {
		t.Fatalf("doctor found %v, want %v", findings(p.found), want)
	}
	for i, w := range want {
		if f := findings(p.found)[i]; f.Level != w.Level || !strings.Contains(f.Text, w.Text) {
			t.Errorf("got %v, want %v", f, w)
		}
	}
}
