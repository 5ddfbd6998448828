package wan

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"go.uber.org/zap"

	"consul.internal/gossip"
	"consul.internal/internal/notify"
	"consul.internal/internal/shell"
	"consul.internal/model/condition"
	"consul.internal/rpc/link"
)

const (
	// rejoinPause is the minimum time between two state exchanges with one server, so that a link that keeps breaking does not
	// keep the pool busy.
	rejoinPause = 5 * time.Second
	// joinGrace is how long the other end of a new link may be missing from the pool before that is reported.
	joinGrace = 10 * time.Second
	// maxVia is the maximum length of gossip.TagVia.
	maxVia = 80
)

// setPaths passes the pool's current members to Deps.Paths.
func (p *Pool) setPaths() {
	if p.deps.Paths != nil {
		p.settingPaths.Lock()
		defer p.settingPaths.Unlock()
		members := withoutFormerNames(p.Members())
		for _, s := range p.entering() {
			members = append(members, s.member())
		}
		p.deps.Paths.SetMembers(members, p.deps.OwnServers(), p.IsDuplicate)
	}
}

// dials reports whether this server dials links to a hub, that is, whether federation.link is configured.
func (p *Pool) dials() bool { return p.deps.Paths != nil && p.deps.Paths.Links().Dials() }

// direct reports whether this server reaches sv without a hub forwarding the connection.
func (p *Pool) direct(sv gossip.AgentMember) bool {
	return p.deps.Paths == nil || p.deps.Paths.Direct(sv)
}

func (p *Pool) isBranch(datacenter string) bool {
	return p.deps.Paths != nil && p.deps.Paths.Links().IsBranch(datacenter)
}

// isSpoke reports whether sv uses this datacenter as its hub.
// A directly reachable branch always counts as a spoke, so that it cannot become a relay by changing its tags.
func (p *Pool) isSpoke(sv gossip.AgentMember) bool {
	return slices.Contains(sv.Server.Via, p.cfg.Identity.Datacenter) || (p.isBranch(sv.Server.Datacenter) && p.direct(sv))
}

// hasNewBranch reports whether a branch has established a link within the last resendInterval.
func (p *Pool) hasNewBranch() bool {
	return slices.ContainsFunc(p.deps.Paths.Links().All(), func(l *link.Link) bool {
		return l.Age() < resendInterval && p.isBranch(l.Peer.Datacenter)
	})
}

// watchLinks triggers a gossip.Resync event whenever a link changes, so that the reader of Events rereads the servers.
// It also repeats which datacenters were removed or have left, once a returning branch has had time to join. Other servers get that in
// reply to their reports, but the hub drops a branch's reports.
func (p *Pool) watchLinks(ctx context.Context) {
	var resend <-chan time.Time
	for {
		if resend == nil && p.hasNewBranch() {
			resend = time.After(resendInterval)
		}
		select {
		case <-resend:
			resend = nil
			if p.removed.any() {
				p.broadcast()
			}
			p.reportEnded()
			continue
		case <-p.deps.Paths.Links().Changed():
		case <-ctx.Done():
			return
		}
		p.setPaths()
		notify.Signal(p.resync)
		notify.Signal(p.relinked)
	}
}

// joinOverPaths exchanges gossip state with each server to which this server has dialed a link. It repeats the exchange until the
// pool lists that peer as alive. It also exchanges state with the servers received from paths.Paths.Resync.
func (p *Pool) joinOverPaths(ctx context.Context) {
	tried := map[netip.AddrPort]time.Time{}
	var joined []*link.Link
	var first sync.Once
	join := func(at netip.AddrPort) bool {
		if time.Since(tried[at]) < rejoinPause {
			return false
		}
		if len(tried) >= maxKnown {
			clear(tried)
		}
		tried[at] = time.Now()
		ctx, cancel := context.WithTimeout(ctx, joinTimeout)
		defer cancel()
		_, err := p.Pool.Join(ctx, []string{at.String()}, true)
		if err != nil {
			p.deps.Logger.Debug("could not join a server over its server port", zap.Stringer("address", at), zap.Error(err))
		}
		return err == nil
	}
	for {
		var again <-chan time.Time
		if p.dials() {
			p.announceHubs()
			links := p.deps.Paths.Links().All()
			joined = slices.DeleteFunc(joined, func(l *link.Link) bool { return !slices.Contains(links, l) || !p.hasAlive(l.Peer) })
			for _, l := range links {
				if !l.Incoming && l.Up() && !slices.Contains(joined, l) && join(l.Peer.Gossip) {
					first.Do(func() {
						p.setPaths() // the events of the join may not have been handled yet
						p.ExchangeWithOthers(map[netip.AddrPort]bool{l.Peer.Gossip: true})
					})
					joined = append(joined, l)
					p.newcomer.Store(false)
				}
			}
			again = time.After(rejoinPause)
		}
		select {
		case at := <-p.deps.Paths.Resync():
			if p.isMemberAt(ctx, at) {
				join(at)
			}
		case <-p.relinked:
		case <-again:
		case <-ctx.Done():
			return
		}
	}
}

// isMemberAt reports whether a member is listed at an address, and no stranger has taken that address.
func (p *Pool) isMemberAt(ctx context.Context, at netip.AddrPort) bool {
	return slices.ContainsFunc(p.Members(), func(m gossip.AgentMember) bool {
		return m.AddrPort() == at && p.Recognizes(ctx, gossip.Remembered{Name: m.Name, At: at})
	})
}

// hasHub reports whether a link that this server has dialed is up.
func (p *Pool) hasHub() bool {
	return p.dials() && slices.ContainsFunc(p.deps.Paths.Links().All(), func(l *link.Link) bool { return !l.Incoming && l.Up() })
}

func (p *Pool) hasAlive(peer link.Peer) bool {
	m, ok := p.Member(peer.Name + "." + peer.Datacenter)
	return ok && m.ID == peer.ID && m.Status == gossip.StatusAlive
}

// announceHubs lists this server's hubs in its gossip tags, so that other datacenters can route traffic to this server through
// them.
func (p *Pool) announceHubs() {
	hubs := p.deps.Paths.Links().Hubs()
	for len(strings.Join(hubs, ",")) > maxVia {
		hubs = hubs[:len(hubs)-1]
	}
	via := strings.Join(hubs, ",")
	if via == p.via {
		return
	}
	p.via = via
	if err := p.SetTag(gossip.TagVia, via); err != nil { // the tag is still set locally, and spreads with the next state exchange
		p.deps.Logger.Debug("could not announce this server's hubs at once", zap.Error(err))
	}
}

// Links describes this server's links.
func (p *Pool) Links() []condition.Link {
	if p.deps.Paths == nil {
		return nil
	}
	alive := map[string]bool{}
	for _, m := range p.AgentPool.Members() {
		alive[m.ID] = alive[m.ID] || m.Status == gossip.StatusAlive
	}
	return p.deps.Paths.Links().Status(func(l *link.Link) string {
		switch {
		case alive[l.Peer.ID] || l.Age() < joinGrace || p.isExcluded(l.Peer.ID): // Pool.Problems reports excluded servers
			return ""
		case p.removed.has(l.Peer.Datacenter):
			return fmt.Sprintf("datacenter %s was forgotten; to add it again, run \"consul join -wan %s\" at server %s",
				l.Peer.Datacenter, shell.Args(l.Peer.Gossip.String()), p.cfg.name())
		}
		return "the other server is not in the WAN pool: the gossip keys differ (encrypt), or one datacenter has forgotten the other; " +
			"see the status and the log at both ends"
	})
}
