package edge

import (
	"testing"

	"consul.internal/model/catalog"
)

// TestExplicitWAN checks that the tag wan wins over the wan_ipv4 that an agent fills in.
func TestExplicitWAN(t *testing.T) {
	got := Translator{own: "dc1"}.Instance(&catalog.Instance{
		Node: &catalog.Node{Datacenter: "dc2", Address: "10.0.0.1",
			TaggedAddresses: map[string]string{"wan_ipv4": "10.0.0.1", "wan": "198.51.100.1"}},
		Service: &catalog.Service{Address: "10.0.0.5", Port: 80, TaggedAddresses: map[string]catalog.ServiceAddress{
			"wan_ipv4": {Address: "10.0.0.5", Port: 80}, "wan": {Address: "198.51.100.5", Port: 8080},
		}},
	})
	if got.Node.Address != "198.51.100.1" || got.Service.Address != "198.51.100.5" || got.Service.Port != 8080 {
		t.Errorf("node %s, service %s:%d", got.Node.Address, got.Service.Address, got.Service.Port)
	}
}
