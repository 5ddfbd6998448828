package daemon

import (
	"context"
	"net"
	"sync"
	"time"

	"go.uber.org/zap"

	"consul.internal/gossip"
	"consul.internal/lan"
	"consul.internal/rpc"
	"consul.internal/rpc/remote"
)

const (
	// contactTimeout bounds a call to a server that gossip has lost, and so the time for which a dead
	// one stays in use.
	contactTimeout = time.Second
	// contactPause is the time between such calls. Client agents wait contactPerMember for each member
	// if that is longer, and contactSlower times as long while gossip reaches another server.
	contactPause, contactPerMember, contactSlower = time.Second, 2 * time.Millisecond, 10
	// contactMemory is how long a silent server is still called after the pool has forgotten it.
	contactMemory = time.Hour
	// contactWarning is the least time between warnings about such servers.
	contactWarning = time.Minute
)

// contact is a server that gossip has lost. It counts as alive while it answers at its server port,
// because a firewall may block the gossip port alone.
type contact struct {
	server     lan.Server
	usable     bool
	inPool     bool      // the pool has it as failed
	answered   time.Time // zero until the first answer
	called     time.Time
	remembered time.Time // when it was read from serversFile; zero if the pool had it
}

func (c *contact) expired() bool {
	return min(time.Since(c.answered), time.Since(c.remembered)) > contactMemory
}

// withContacts returns the pool's servers, with those that answer marked as alive. p.refreshing must be held.
func (p *pools) withContacts(servers []lan.Server) []lan.Server {
	before := *p.servers.Load()
	for _, c := range p.contacts {
		c.inPool = false
	}
	for i, sv := range servers {
		if sv.Status != gossip.StatusFailed {
			delete(p.contacts, sv.ID)
			continue
		}
		c := p.contacts[sv.ID]
		if c == nil {
			c = &contact{usable: before[sv.ID].Status == gossip.StatusAlive} // no gap until the first call has ended
			p.contacts[sv.ID] = c
			select {
			case p.newContact <- struct{}{}:
			default: // a signal is already pending
			}
		}
		c.server, c.inPool = sv, true
		if c.usable {
			servers[i].Status = gossip.StatusAlive
		}
	}
	for id, c := range p.contacts {
		switch {
		case c.inPool:
		case c.usable:
			sv := c.server
			sv.Status = gossip.StatusAlive
			servers = append(servers, sv)
		case c.expired():
			delete(p.contacts, id)
		}
	}
	return servers
}

// keepContacts calls the servers that gossip has lost, until ctx is done.
func (p *pools) keepContacts(ctx context.Context) {
	for {
		due, some := p.dueContacts()
		answers := make([]bool, len(due))
		var wg sync.WaitGroup
		for i, c := range due {
			wg.Go(func() { answers[i] = p.deps.Answers(ctx, c.server, c.usable) })
		}
		wg.Wait()
		if ctx.Err() != nil {
			return
		}
		if p.recordContacts(due, answers) {
			p.refresh()
		}
		var again <-chan time.Time
		if some {
			again = time.After(contactPause)
		}
		select {
		case <-again:
		case <-p.newContact:
		case <-ctx.Done():
			return
		}
	}
}

// dueContacts returns the contacts to call now, and whether there are any at all.
func (p *pools) dueContacts() (due []contact, some bool) {
	p.refreshing.Lock()
	defer p.refreshing.Unlock()
	pause := contactPause
	if !p.cfg.Server.Enabled {
		pause = max(pause, time.Duration(p.Size())*contactPerMember)
	}
	slow := false
	for id, sv := range *p.servers.Load() {
		slow = slow || !p.cfg.Server.Enabled && sv.Status == gossip.StatusAlive && p.contacts[id] == nil
	}
	if slow {
		pause *= contactSlower
	}
	for _, c := range p.contacts {
		if time.Since(c.called) >= pause && time.Since(c.remembered) >= joinWait {
			c.called = time.Now()
			due = append(due, *c)
		}
	}
	return due, len(p.contacts) > 0
}

// recordContacts stores which of the called servers have answered, and reports whether the list of servers changes.
func (p *pools) recordContacts(called []contact, answers []bool) (changed bool) {
	p.refreshing.Lock()
	defer p.refreshing.Unlock()
	for i, old := range called {
		c := p.contacts[old.server.ID]
		if c == nil {
			continue
		}
		if answers[i] && c.answered.IsZero() && time.Since(p.warned) >= contactWarning {
			p.warned = time.Now()
			p.log.Warn("gossip does not reach a server that answers at its server port; this agent keeps using it. "+
				"If this repeats, allow TCP and UDP between all agents on the gossip port",
				zap.String("server", describe(c.server)), zap.Int("gossip_port", p.gossipPortOf(c.server.Name)))
		}
		if answers[i] {
			c.answered = time.Now()
		}
		changed = changed || c.usable != answers[i] || !c.inPool && c.expired()
		c.usable = answers[i]
	}
	return changed
}

// gossipPortOf returns the gossip port of a member, or this agent's own if the pool lacks the member.
func (p *pools) gossipPortOf(name string) int {
	if m, ok := p.LAN().Member(name); ok {
		return int(m.Port)
	}
	return p.cfg.Ports.SerfLAN
}

// hasOtherServer reports whether another server of the datacenter is in use.
func (p *pools) hasOtherServer() bool {
	for id, sv := range *p.servers.Load() {
		if id != p.nodeID && sv.Status == gossip.StatusAlive {
			return true
		}
	}
	return false
}

// serverAnswers reports whether the very same server answers at its server port. If it is routed, the
// call uses the router's connection.
func (d *Daemon) serverAnswers(ctx context.Context, sv lan.Server, routed bool) bool {
	ctx, cancel := context.WithTimeout(ctx, contactTimeout)
	defer cancel()
	caller := d.router.To(sv.ID)
	if !routed {
		conn, err := remote.NewConn(remote.ConnConfig{Addr: sv.Addr.String(),
			Dial: func(ctx context.Context, addr string) (net.Conn, error) {
				return d.mux.DialCallsIn(ctx, sv.Datacenter, addr)
			}})
		if err != nil {
			return false
		}
		defer conn.Close() //nolint:errcheck // the answer is all that matters
		caller = conn
		ctx = remote.WithHop(ctx, remote.MaxHop) // not to be forwarded
	}
	out, err := rpc.Call(ctx, caller, rpc.RaftStats, &rpc.RaftStatsRequest{ID: sv.ID})
	return err == nil && out.HasID && (sv.Cluster == "" || sv.Cluster == out.ClusterID)
}
