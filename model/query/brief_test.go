package query

import (
	"fmt"
	"strings"
	"testing"

	"github.com/fxamacker/cbor/v2"

	"consul.internal/model/catalog"
)

// TestBriefOfLargeService checks that 5,000 large instances fit into a reply of 8 MiB twice, as they must with a traffic policy.
func TestBriefOfLargeService(t *testing.T) {
	var all []*catalog.Instance
	for n := range 5000 {
		ip, name := fmt.Sprintf("10.100.%d.%d", n/250, n%250), fmt.Sprintf("machine-%05d", n)
		all = append(all, &catalog.Instance{
			Node: &catalog.Node{
				ID: fmt.Sprintf("%036d", n), Name: name, Address: ip, Datacenter: "dc1", CreateIndex: 1 << 20, ModifyIndex: 1 << 20,
				TaggedAddresses: map[string]string{"lan": ip, "lan_ipv4": ip, "wan": ip, "wan_ipv4": ip},
				Meta:            map[string]string{"consul-network-segment": "", "consul-version": "1.21.0", "rack": "r1"},
			},
			Service: &catalog.Service{
				ID: "web-" + name, Name: "web", Port: 80, Tags: strings.Fields(strings.Repeat("traefik.http.routers.web.rule ", 50)),
				Meta:  map[string]string{"dns-ttl": "5s", "svcb-alpn": "h2", "same": strings.Repeat("x", 500), "own": fmt.Sprintf("%0500d", n)},
				Proxy: catalog.Proxy{DestinationServiceID: "web", Config: map[string]any{"large": strings.Repeat("x", 500)}},
			},
			Checks: []*catalog.Check{{Status: catalog.Passing, Output: strings.Repeat("x", 4096)}},
		})
	}
	brief := Brief(all)
	encoded, err := cbor.Marshal(brief)
	t.Logf("%d bytes", len(encoded))
	if err != nil || len(encoded) > 4<<20 {
		t.Errorf("the instances take %d bytes, %v; want at most 4 MiB", len(encoded), err)
	}
	first, last := brief[0].Service, brief[len(brief)-1].Service
	if len(first.Meta) != 4 || last.Meta["dns-ttl"] != "5s" || last.Meta["svcb-alpn"] != "h2" || last.Proxy.DestinationServiceID != "web" {
		t.Errorf("the first instance has %d keys, and the last is %+v; want 4, and all that has an effect on DNS", len(first.Meta), last)
	}
	if s := all[len(all)-1].Service; len(s.Tags) == 0 || len(s.Meta) != 4 {
		t.Error("Brief has changed its argument")
	}
}
