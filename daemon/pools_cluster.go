package daemon

import (
	"context"
	"errors"
	"math"
	"net"
	"net/netip"
	"strings"
	"sync"
	"syscall"
	"time"

	"consul.internal/gossip"
	"consul.internal/lan"
	"consul.internal/server/leader"
	"consul.internal/store"
	"go.uber.org/zap"
)

// clusterView exposes LAN membership to the store and to the leader's background tasks.
type clusterView struct{ p *pools }

// Cluster returns the membership view used by the store and the leader's background tasks.
func (p *pools) Cluster() clusterView { return clusterView{p} }

// Opened waits for the LAN pool to open and returns the time at which it did, or false if ctx is
// done first. Until the pool is open, no node would appear to be a member.
func (c clusterView) Opened(ctx context.Context) (time.Time, bool) {
	select {
	case <-c.p.ready:
		return c.p.opened, true
	case <-ctx.Done():
		return time.Time{}, false
	}
}

// Changed returns a channel that signals membership changes.
func (c clusterView) Changed() <-chan struct{} { return c.p.changed }

// Address returns the current raft address of the server with the given node ID.
func (c clusterView) Address(id string) (string, bool) {
	sv, ok := (*c.p.servers.Load())[id]
	if !ok {
		return "", false
	}
	return sv.Addr.String(), true
}

// Candidates returns the servers in the LAN pool as candidates for raft membership.
func (c clusterView) Candidates() []store.Candidate {
	servers := *c.p.servers.Load()
	out := make([]store.Candidate, 0, len(servers))
	for _, sv := range servers {
		out = append(out, store.Candidate{
			ID: sv.ID, Name: sv.Name, Address: sv.Addr.String(), Expect: sv.Expect, Version: sv.Build,
			Status: sv.Status.String(), ClusterID: sv.Cluster, NonVoter: sv.NonVoter,
			Level: uint16(min(max(sv.Level, 0), math.MaxUint16)), Restore: sv.Restore,
		})
	}
	return out
}

// Members returns the LAN members in the form that the leader's reconciler uses.
func (c clusterView) Members() []leader.Member {
	members := c.p.members()
	out := make([]leader.Member, 0, len(members))
	for _, m := range members {
		lm := leader.Member{ID: m.ID, Name: m.Name, Address: m.Addr.String(), Port: int(m.Port), Restart: m.Tags[lan.TagRestart]}
		lm.Pings = m.Tags[lan.TagPings] != ""
		switch m.Status {
		case gossip.StatusAlive:
			lm.Status = leader.Alive
		case gossip.StatusFailed:
			lm.Status = leader.Failed
		case gossip.StatusLeaving:
			lm.Status = leader.Leaving
		default:
			lm.Status = leader.Left
		}
		if sv := m.Server; sv != nil {
			lm.Server = &leader.ServerInfo{
				Port: int(sv.Addr.Port()), NonVoter: sv.NonVoter, Version: versionOf(sv.Build), Cluster: sv.Cluster,
			}
		}
		out = append(out, lm)
	}
	return out
}

// versionOf returns the version part of a "version:revision" build string.
func versionOf(build string) string {
	version, _, _ := strings.Cut(build, ":")
	return version
}

// probeTime is the timeout for the leader's direct probe of a member that gossip reports as failed.
// It allows for one lost packet, and bounds how much longer a dead node stays in DNS answers.
const probeTime = 500 * time.Millisecond

// Reachable reports whether m answers a direct ping. It also dials m over TCP and gives up early if
// the connection is refused, which means that the process is dead.
func (c clusterView) Reachable(ctx context.Context, m leader.Member) bool {
	pool := c.p.lan.Load()
	if pool == nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, probeTime)
	defer cancel()
	known, ok := pool.Member(m.Name)
	if !ok {
		return absentReachable(ctx, pool, m)
	}
	var wg sync.WaitGroup
	wg.Go(func() {
		conn, err := c.p.dial(ctx, known.AddrPort().String())
		switch {
		case err == nil:
			_ = conn.Close() // the connection was only a probe
		case errors.Is(err, syscall.ECONNREFUSED):
			cancel()
		}
	})
	_, err := pool.PingAt(ctx, m.Name, known.AddrPort())
	cancel()
	wg.Wait()
	return err == nil
}

// absentReachable pings a node that the pool lacks. The catalog has no gossip ports, so it tries this
// server's, and those that the pool knew at the node's address before the restart.
func absentReachable(ctx context.Context, pool *lan.Pool, m leader.Member) bool {
	ip, err := netip.ParseAddr(m.Address)
	if err != nil {
		return false
	}
	addrs := []netip.AddrPort{netip.AddrPortFrom(ip, pool.Advertised().Port())}
	for _, at := range pool.Previous() {
		if at.Addr() == ip && at != addrs[0] {
			addrs = append(addrs, at)
		}
	}
	_, err = pool.PingAt(ctx, m.Name, addrs...)
	return err == nil
}

func (p *pools) dial(ctx context.Context, addr string) (net.Conn, error) {
	if n := p.deps.Network; n != nil {
		return n.Dial(ctx, addr)
	}
	var d net.Dialer
	return d.DialContext(ctx, "tcp", addr)
}

// Forget removes a server from the gossip pool after autopilot has removed it from
// raft.
func (c clusterView) Forget(sv store.Candidate) {
	if pool := c.p.lan.Load(); pool != nil {
		if err := pool.ForceLeave(sv.Name, false); err != nil {
			c.p.log.Warn("could not remove a dead server from the gossip pool; use consul force-leave",
				zap.String("server", sv.Name), zap.Error(err))
		}
	}
}
