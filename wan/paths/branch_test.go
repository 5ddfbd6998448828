package paths

import (
	"net/netip"
	"testing"

	"consul.internal/rpc/link"
)

func TestExchangePeer(t *testing.T) {
	hub, secondary := netip.MustParseAddrPort("10.0.0.1:8302"), netip.MustParseAddrPort("10.0.0.2:8302")
	own, kiosk, orphan := netip.MustParseAddrPort("[100::1]:8302"), netip.MustParseAddrPort("[100::2]:8302"), netip.MustParseAddrPort("[100::3]:8302")
	isBranch := func(dc string) bool { return dc != "fra" && dc != "ams" }
	p := New(Config{Datacenter: "shop"}, Deps{Links: link.New(link.Config{}, link.Deps{IsBranch: isBranch})})
	known := &table{byGossip: map[netip.AddrPort]*member{}, byDatacenter: map[string][]*member{}}
	for _, m := range []*member{
		{gossip: hub, datacenter: "fra"}, {gossip: secondary, datacenter: "ams"}, {gossip: own, datacenter: "shop", via: []string{"fra"}},
		{gossip: kiosk, datacenter: "kiosk", via: []string{"fra"}}, {gossip: orphan, datacenter: "orphan", via: []string{"failed"}},
	} {
		known.byGossip[m.gossip], known.byDatacenter[m.datacenter] = m, []*member{m}
	}
	p.table.Store(known)
	for drawn, want := range map[netip.AddrPort]netip.AddrPort{kiosk: hub, hub: hub, secondary: secondary, own: own, orphan: orphan} {
		if got := p.ExchangePeer(drawn); got != want {
			t.Errorf("ExchangePeer(%s) = %s, want %s", drawn, got, want)
		}
	}
}
