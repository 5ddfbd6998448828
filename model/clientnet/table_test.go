package clientnet

import (
	"net/netip"
	"strings"
	"testing"
)

func TestTable(t *testing.T) {
	table := NewTable("hub", []Network{{CIDR: "192.168.0.0/16", Datacenter: "file"}}, []Network{
		{CIDR: "0.0.0.0/0", Datacenter: "rest"}, {CIDR: "10.2.0.0/16", Datacenter: "Shop"}, {CIDR: "10.2.128.0/24", Datacenter: "HUB"},
		{CIDR: "192.168.1.0/24", Datacenter: "shop"}, {CIDR: "fd00:2::/64", Datacenter: "shop"}, {CIDR: "nonsense", WAN: true},
	})
	for _, c := range []struct {
		client, home string
		scope        int
	}{
		{"10.2.0.0", "shop", 17}, {"10.2.128.255", "", 24}, {"10.2.129.0", "shop", 24}, {"10.3.0.0", "rest", 16},
		{"192.168.1.1", "file", 16}, {"127.0.0.1", "", 8}, {"0.0.0.0", "rest", 5}, {"255.255.255.255", "rest", 3},
		{"fd00:2::1%eth0", "shop", 64}, {"fd00:2:0:1::", "", 64}, {"::", "", 1},
	} {
		a := netip.MustParseAddr(c.client)
		if home, scope := table.Find(a).Home, table.Scope(a); home != c.home || scope != c.scope {
			t.Errorf("%+v: got %q with scope %d", c, home, scope)
		}
	}
}

func TestCheck(t *testing.T) {
	for want, second := range map[string]Network{
		"two homes":            {CIDR: "FD00:0::/64", Datacenter: "kiosk"},
		"listed twice":         {CIDR: "fd00::/64", Datacenter: "SHOP"},
		"name of a datacenter": {CIDR: "10.0.0.0/8", Datacenter: "a.b"},
	} {
		err := Check([]Network{{CIDR: "fd00::/64", Datacenter: "shop"}, second})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
