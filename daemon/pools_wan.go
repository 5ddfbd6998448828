package daemon

import (
	"context"
	"fmt"
	"slices"
	"time"

	"consul.internal/configs"
	"consul.internal/federation"
	"consul.internal/gossip"
	"consul.internal/wan"
	"go.uber.org/zap"
)

// distanceTick is how often round-trip times to remote datacenters are refreshed. They change
// slowly and only affect the order in which servers are tried.
const distanceTick = 15 * time.Second

// inWAN reports whether the agent is a member of the WAN pool.
func inWAN(s *configs.Settings) bool { return s.Server.Enabled && s.Addresses.SerfWAN.Port() != 0 }

// savedDatacenters returns the remote datacenters that the WAN pool will start with.
func savedDatacenters(s *configs.Settings, nodeID string) []string {
	if !inWAN(s) {
		return nil
	}
	return wan.SavedDatacenters(wanConfig(s, nodeID))
}

// leavingTick is how often the pool is read while a server is leaving. One that was removed and joins again is leaving
// until it has refuted that, and no event says when it has.
const leavingTick = 250 * time.Millisecond

// openWAN joins the WAN pool in the background.
func (p *pools) openWAN(ctx context.Context) error {
	if !inWAN(p.cfg) {
		return nil
	}
	pool, err := wan.New(wanConfig(p.cfg, p.nodeID), wan.Deps{
		Logger: p.log, Network: p.deps.Network, Lookup: p.deps.Lookup, Expand: configs.SystemHost().Expand,
		OwnServers: func() []gossip.ServerMember { return p.lan.Load().Servers() },
	})
	if err != nil {
		return err
	}
	if err := pool.Open(ctx); err != nil {
		return fmt.Errorf("WAN pool: %w", err)
	}
	p.wan.Store(pool)
	p.wg.Go(func() { p.runWAN(ctx, pool) })
	return nil
}

func (p *pools) runWAN(ctx context.Context, pool *wan.Pool) {
	tick := time.NewTicker(distanceTick)
	defer tick.Stop()
	for {
		p.reportDatacenters(pool)
		var again <-chan time.Time
		if slices.ContainsFunc(pool.Members(), func(m gossip.AgentMember) bool { return m.Status == gossip.StatusLeaving }) {
			again = time.After(leavingTick)
		}
		select {
		case <-again:
			p.refresh()
		case e := <-pool.Events():
			if s, err := gossip.ParseServer(e.Member); err == nil && s.Datacenter != p.cfg.Node.Datacenter {
				p.log.Info(wanEventText(e.Kind), zap.String("server", e.Member.Name), zap.String("dc", s.Datacenter))
			}
			p.refresh()
		case <-tick.C:
			p.refresh()
		case err := <-pool.GaveUp():
			p.deps.Tell.GaveUp(fmt.Errorf(
				"gave up joining the other datacenters, because as many attempts failed as retry_max_wan allows: %w", err))
		case <-ctx.Done():
			return
		}
	}
}

func wanEventText(k gossip.Kind) string {
	switch k {
	case gossip.Joined:
		return "Handled event for server in area: member-join"
	case gossip.Updated:
		return "Handled event for server in area: member-update"
	case gossip.Failed:
		return "Handled event for server in area: member-failed"
	case gossip.Left:
		return "Handled event for server in area: member-leave"
	}
	return "Handled event for server in area: member-" + k.String()
}

// reportDatacenters calls the Datacenters hook with the datacenters in the WAN pool.
func (p *pools) reportDatacenters(pool *wan.Pool) {
	var names []string
	for _, dc := range pool.Datacenters() {
		names = append(names, dc.Name)
	}
	p.deps.Tell.Datacenters(names)
}

// remoteServers returns the servers in remote datacenters. It includes failed servers, because
// after a partition heals, RPCs succeed before gossip notices the recovery.
func (p *pools) remoteServers() (out []federation.Server) {
	pool := p.wan.Load()
	if pool == nil {
		return nil
	}
	for _, m := range pool.Members() {
		if sv := m.Server; sv != nil && (m.Status == gossip.StatusAlive || m.Status == gossip.StatusFailed) &&
			sv.Datacenter != p.cfg.Node.Datacenter {
			out = append(out, federation.Server{
				ID: sv.ID, Name: sv.Name, Addr: sv.Addr.String(), Datacenter: sv.Datacenter, RTT: pool.RTT(m.Name),
				Failed: m.Status == gossip.StatusFailed,
			})
		}
	}
	return out
}
