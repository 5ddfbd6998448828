package paths

import (
	"net/netip"
	"testing"

	"go.uber.org/zap"

	"consul.internal/gossip"
	"consul.internal/rpc/link"
)

// A server that wrongly counts as direct for a moment gets a forwarded subscription, which then stays open.
func TestDirectBeforeSetMembers(t *testing.T) {
	public, behindHub, hubs := netip.MustParseAddr("10.0.0.2"), gossip.Placeholder("dc2", "any"), []string{"10.0.0.9:8300"}
	for name, c := range map[string]struct {
		hubs []string
		addr netip.Addr
		want bool
	}{
		"no links at either end": {nil, public, true},
		"the other has a hub":    {nil, behindHub, false},
		"this server has a hub":  {hubs, public, false},
		"both have a hub":        {hubs, behindHub, false},
	} {
		t.Run(name, func(t *testing.T) {
			p := New(Config{Datacenter: "dc1"}, Deps{Links: link.New(link.Config{Hubs: c.hubs}, link.Deps{}), Logger: zap.NewNop()})
			id := gossip.Identity{ID: "00000000-0000-4000-8000-000000000001", Datacenter: "dc2", Server: true, ServerPort: 8300}
			m := gossip.ReadAgent(gossip.Member{ID: id.ID, Addr: c.addr, Port: 8302, Tags: id.Tags(), Status: gossip.StatusAlive})
			before := p.Direct(m)
			p.SetMembers([]gossip.AgentMember{m}, nil, func(*gossip.ServerMember) bool { return false })
			if after := p.Direct(m); before != c.want || after != c.want {
				t.Errorf("direct before SetMembers: %t, and after it: %t; want %t", before, after, c.want)
			}
		})
	}
}
