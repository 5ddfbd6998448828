package enrolops

import (
	"context"
	"net/netip"
	"time"

	"go.uber.org/zap"

	"consul.internal/gossip"
	"consul.internal/internal/sleep"
	"consul.internal/model/catalog"
	"consul.internal/model/trust"
)

// The pause between two rounds of beacons doubles from firstBeaconPause to longestBeaconPause.
const firstBeaconPause, longestBeaconPause = time.Second, 20 * time.Second

// SendBeacons leads the agents of a rebuilt site to this server, until ctx is done. It runs on the leader. The agents that do not
// follow the rebuild yet have another gossip key, and may know only the addresses of the former servers.
func (s *Ops) SendBeacons(ctx context.Context) {
	for round := 0; sleep.For(ctx, sleep.Doubled(round/3, firstBeaconPause, longestBeaconPause)); round++ {
		id := s.keeper.State()
		if id.Ledger.EpochOf(id.Self.Site) == 0 || id.Ledger.Rebuild.State == trust.Void {
			continue
		}
		packet, err := id.Beacon(s.pools.OwnServerAddress(), time.Now())
		if err != nil {
			s.Log.Warn("could not sign the beacon for the client agents of this rebuilt site; retrying", zap.Error(err))
			continue
		}
		for _, to := range s.absentAgents() {
			s.pools.SendBeacon(to, packet)
		}
	}
}

// absentAgents returns the gossip addresses of the client agents that are in the catalog or have failed, but are not alive in the
// pool. The catalog has no gossip ports, so an agent that is only there is assumed to have this server's.
func (s *Ops) absentAgents() (addrs []netip.AddrPort) {
	var port uint16
	inPool := map[string]bool{}
	for _, m := range s.pools.Members(false) {
		inPool[catalog.Fold(m.Name)] = true
		if m.Name == s.Config.Node {
			port = m.Port
		}
		addr, err := netip.ParseAddr(m.Addr)
		if err == nil && gossip.Status(m.Status) == gossip.StatusFailed && m.Tags["role"] != gossip.RoleServer {
			addrs = append(addrs, netip.AddrPortFrom(addr, m.Port))
		}
	}
	id := s.keeper.State()
	for _, m := range id.Ledger.Clients {
		node, ok := s.Store.State().Node(m.Name)
		if !ok || inPool[catalog.Fold(m.Name)] || id.Ledger.IsRevoked(m) {
			continue
		}
		if addr, err := netip.ParseAddr(node.Address); err == nil {
			addrs = append(addrs, netip.AddrPortFrom(addr, port))
		}
	}
	return addrs
}
