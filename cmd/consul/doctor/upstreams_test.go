package doctor

import (
	"slices"
	"testing"

	"github.com/hashicorp/consul/api"

	"consul.internal/cmd/consul/commandtest"
)

func TestUpstreams(t *testing.T) {
	commandtest.Answering(t, map[string]string{"/v1/internal/dns/upstreams/probe": `[
		{"Address": "10.0.0.1:53", "Recursor": true, "Health": "down", "ProbeError": "i/o timeout"},
		{"Address": "tls://10.0.0.2:853#dns.example", "Recursor": true, "Health": "up", "DelaySeconds": 0.012, "LastError": "long ago"},
		{"Address": "10.0.0.3:53", "Zones": ["a.example", "b.example"], "Health": "up", "ProbeError": "the server answered REFUSED"},
		{"Address": "127.0.0.1:8600", "Zones": ["a.example"], "Health": "self"}]`})
	client, err := api.NewClient(api.DefaultConfig())
	if err != nil {
		t.Fatal(err)
	}
	p := &checker{client: client, self: map[string]map[string]any{}}
	p.upstreams(t.Context())
	found := findings(p.found)
	for i := range found {
		found[i].Remedy, found[i].Code = "", ""
	}
	want := []Finding{
		{Check: "upstreams", Level: Fault, Text: "the recursor 10.0.0.1:53 does not answer: i/o timeout"},
		{Check: "upstreams", Level: Advice,
			Text: "the DNS server 10.0.0.3:53 (for a.example, b.example) gave no usable answer to the probe: the server answered REFUSED"},
		{Check: "upstreams", Level: Advice, Text: "the DNS server 127.0.0.1:8600 (for a.example) is this agent itself, and is left out"},
		{Check: "upstreams", Level: OK, Text: "1 of 4 upstream DNS servers answer, the slowest in 12.0 ms"},
	}
	if !slices.Equal(found, want) {
		t.Errorf("got %v", findings(p.found))
	}
}
