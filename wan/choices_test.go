package wan

import (
	"net/netip"
	"testing"

	"consul.internal/model/capability"
)

// TestAdmitsHeirOnLink has a linked site that is rebuilt before the pool has noticed the death of its server.
func TestAdmitsHeirOnLink(t *testing.T) {
	linked, other := netip.MustParseAddrPort("[100::1]:8302"), netip.MustParseAddrPort("[100::2]:8302")
	k := &choices{
		chosen: map[string]choice{"dc2": {Cluster: "old", Origin: "old", Servers: map[string]serverRecord{"s1.dc2": {"id", linked}}}},
		mayRun: map[string]bool{"dc2": true},
	}
	for _, c := range []struct {
		what, origin, reach string
		addr                netip.AddrPort
		want                bool
	}{
		{"restored, on the same link", "old", "", linked, true},
		{"not restored", "", "", linked, false},
		{"restored, on another link", "old", "", other, false},
		{"restored, at an advertised port", "old", "copy.example.com:8300", linked, false},
	} {
		s := remoteServer{Name: "s1.dc2", Datacenter: "dc2", Addr: c.addr, Reach: c.reach, Level: capability.Federation}
		if got := k.admits(clusterServer{s, "new", c.origin}); got != c.want {
			t.Errorf("a server that is %s is admitted: %t", c.what, got)
		}
	}
}
