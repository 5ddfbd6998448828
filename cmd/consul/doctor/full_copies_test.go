package doctor

import (
	"strings"
	"testing"

	"github.com/hashicorp/consul/api"

	"consul.internal/cmd/consul/commandtest"
)

func TestFullCopies(t *testing.T) {
	commandtest.Answering(t, map[string]string{"/v1/agent/full-copies": `[
		{"Datacenter": "dc2", "State": "current", "Complete": true, "Names": 10, "Bytes": 1048576},
		{"Datacenter": "dc3", "State": "memory"},
		{"Datacenter": "dc4", "State": "waiting", "Complete": true, "Names": 5},
		{"Datacenter": "dc5", "State": "loading", "Names": 7}]`})
	client, err := api.NewClient(api.DefaultConfig())
	if err != nil {
		t.Fatal(err)
	}
	p := &checker{client: client, self: map[string]map[string]any{}}
	p.components(t.Context())
	want := []struct{ text, remedy string }{
		{"all names of dc2, dc4 that its DNS token may read (15 names, 1.0 MiB)", ""},
		{"only those names of dc5 that it has looked up before or prefetches: it has not loaded", ""},
		{"only those names of dc3 ", "raise full_copy.memory_mb"},
	}
	if len(p.found) != len(want) {
		t.Fatalf("doctor found %v, want %d findings", findings(p.found), len(want))
	}
	for i, w := range want {
		if f := findings(p.found)[i]; !strings.Contains(f.Text, w.text) || !strings.HasPrefix(f.Remedy, w.remedy) {
			t.Errorf("got %v, want %v", f, w)
		}
	}
}
