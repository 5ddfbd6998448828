package enrolops

import (
	"context"
	"net/netip"
	"slices"
	"time"

	"go.uber.org/zap"

	"consul.internal/gossip"
	"consul.internal/internal/sleep"
	"consul.internal/model/catalog"
	"consul.internal/model/trust"
)

// Beacons are sent every quickBeacons while the rebuild is pending and during a leader's first quickRounds rounds. After that
// they are sent every slowBeacons. The pauses begin at firstBeacon, so that the agents answer before the leader takes them for dead.
const (
	firstBeacon               = 250 * time.Millisecond
	quickBeacons, slowBeacons = 2 * time.Second, 16 * time.Second
	quickRounds               = 30
)

// SendBeacons directs the agents of a rebuilt site to this server, until ctx is done. It runs on the leader. Agents that have
// not yet switched to the rebuilt cluster use a different gossip key, and may know only the former servers' addresses.
func (s *Ops) SendBeacons(ctx context.Context) {
	for round, pause := 0, firstBeacon; sleep.For(ctx, pause); round++ {
		id := s.keeper.State()
		rebuild := id.Ledger.Rebuild
		pause = min(2*pause, quickBeacons)
		if rebuild.State != trust.Pending && round >= quickRounds {
			pause = slowBeacons
		}
		if rebuild.Issuer == nil || rebuild.State == trust.Void {
			continue
		}
		packet, err := id.Beacon(s.pools.OwnServerAddress())
		if err != nil {
			s.Log.Warn("could not sign the beacon for the client agents of this rebuilt site; retrying", zap.Error(err))
			continue
		}
		for _, to := range s.absentAgents() {
			s.pools.SendBeacon(to, packet)
		}
	}
}

// absentAgents returns the gossip addresses of the client agents that are in the catalog, have failed or belong to another
// cluster, but are not alive in the pool. The catalog has no gossip ports, so an agent found only in the catalog is assumed to use
// the same port as this server.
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
	addrs = append(addrs, s.pools.Strays()...)
	slices.SortFunc(addrs, netip.AddrPort.Compare)
	return slices.Compact(addrs)
}
