package doctor

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"consul.internal/configs"
)

func TestLostAddressIsNoFirewall(t *testing.T) {
	for _, leader := range []string{`"10.0.0.6:8300"`, `""`} {
		w := newWard(t)
		w.running()
		w.agent["/v1/status/leader"], w.agent["/v1/status/peers"] = leader, `["10.0.0.6:8300"]`
		w.agent["/v1/agent/self"] = `{"Config":{"NodeName":"n1","Datacenter":"dc1"},"Stats":{"lost_addresses":{"10.0.0.4":"eth0"}}}`
		w.agent["/v1/agent/members"] = `[{"Name":"n2","Addr":"10.0.0.6","Port":8301,"Status":4}]`
		w.agent["/v1/health/state/passing"] = `[{"Node":"n2","CheckID":"serfHealth"}]`
		code, found := w.run()
		all := fmt.Sprint(found)
		if code != 1 || !strings.Contains(all, "addresses fault the agent advertises 10.0.0.4, which is no longer on the interface eth0") {
			t.Errorf("exit %d, and no word of the address:\n%s", code, all)
		}
		if !strings.Contains(all, "the node's name, and a LastResort, may still return the address") {
			t.Errorf("no word of the names that keep the address:\n%s", all)
		}
		for _, wrong := range []string{"addresses ok", "firewall", "allow TCP and UDP to the gossip port"} {
			if strings.Contains(all, wrong) {
				t.Errorf("%q is in\n%s", wrong, all)
			}
		}
	}
}

func TestRemedyForSeveralAddresses(t *testing.T) {
	w := newWard(t)
	w.config = `bind_addr = "0.0.0.0"`
	w.m.host.Interfaces = func() ([]configs.Interface, error) {
		return append(slices.Clone(interfaces), configs.Interface{Name: "eth1", Addrs: []netip.Addr{netip.MustParseAddr("10.1.0.5")}}), nil
	}
	_, found := w.run()
	if all := fmt.Sprint(found); !strings.Contains(all, "eth1 10.1.0.5 set the key to one address of this machine") {
		t.Errorf("the remedy does not begin with the choice of an address:\n%s", all)
	}
	if all := fmt.Sprint(found); strings.Contains(all, "addresses ok") {
		t.Errorf("the addresses are also called good:\n%s", all)
	}
}
