package lan

import (
	"context"
	"sync"
	"time"

	"consul.internal/gossip"
	"go.uber.org/zap"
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
	server     Server
	usable     bool
	inPool     bool      // the pool has it as failed
	answered   time.Time // zero until the first answer
	called     time.Time
	remembered time.Time // when it was read from serversFile; zero if the pool had it
}

func (c *contact) expired() bool {
	return min(time.Since(c.answered), time.Since(c.remembered)) > contactMemory
}

// withContacts returns the pool's servers, with those that answer marked as alive. l.mu must be held.
func (l *ServerList) withContacts(servers []Server) []Server {
	before := l.All()
	for _, c := range l.contacts {
		c.inPool = false
	}
	failed := map[string]bool{}
	for _, sv := range servers {
		failed[sv.ID] = failed[sv.ID] || sv.Status == gossip.StatusFailed
	}
	for i, sv := range servers {
		if sv.Status != gossip.StatusFailed {
			// A renamed server may have failed under one name and left under the other. Its contact must not be made anew each time.
			if !failed[sv.ID] {
				delete(l.contacts, sv.ID)
			}
			continue
		}
		c := l.contacts[sv.ID]
		if c == nil {
			c = &contact{usable: before[sv.ID].Status == gossip.StatusAlive} // no gap until the first call has ended
			l.contacts[sv.ID] = c
			l.wakeContacts()
		}
		c.server, c.inPool = sv, true
		if c.usable {
			servers[i].Status = gossip.StatusAlive
		}
	}
	for id, c := range l.contacts {
		switch {
		case c.inPool:
		case c.usable:
			sv := c.server
			sv.Status = gossip.StatusAlive
			servers = append(servers, sv)
		case c.expired():
			delete(l.contacts, id)
		}
	}
	return servers
}

// wakeContacts starts the next pass of KeepContacts at once.
func (l *ServerList) wakeContacts() {
	select {
	case l.wake <- struct{}{}:
	default: // a signal is already pending
	}
}

// anyLeaving reports whether the last Refresh has found a server that is leaving.
func (l *ServerList) anyLeaving() bool {
	for _, sv := range l.All() {
		if sv.Status == gossip.StatusLeaving {
			return true
		}
	}
	return false
}

// KeepContacts calls the servers that gossip has lost, until ctx is done. It calls changed when Refresh would
// return another list. It also does so while a server is leaving, because the pool sends no event if that server refutes the leave.
func (l *ServerList) KeepContacts(ctx context.Context, changed func()) {
	for {
		due, some := l.dueContacts()
		answers := make([]bool, len(due))
		var wg sync.WaitGroup
		for i, c := range due {
			wg.Go(func() {
				ctx, cancel := context.WithTimeout(ctx, contactTimeout)
				defer cancel()
				answers[i] = l.deps.Answers(ctx, c.server, c.usable)
			})
		}
		wg.Wait()
		if ctx.Err() != nil {
			return
		}
		if l.recordContacts(due, answers) || l.anyLeaving() {
			changed()
		}
		var again <-chan time.Time
		if some || l.anyLeaving() {
			again = time.After(contactPause)
		}
		select {
		case <-again:
		case <-l.wake:
		case <-ctx.Done():
			return
		}
	}
}

// dueContacts returns the contacts to call now, and whether there are any at all.
func (l *ServerList) dueContacts() (due []contact, some bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	pause := contactPause
	if !l.self.Server {
		pause = max(pause, time.Duration(l.pool.Size())*contactPerMember)
	}
	slow := false
	for id, sv := range l.All() {
		slow = slow || !l.self.Server && sv.Status == gossip.StatusAlive && l.contacts[id] == nil
	}
	if slow {
		pause *= contactSlower
	}
	for _, c := range l.contacts {
		if time.Since(c.called) >= pause && time.Since(c.remembered) >= joinWait {
			c.called = time.Now()
			due = append(due, *c)
		}
	}
	return due, len(l.contacts) > 0
}

// recordContacts stores which of the called servers have answered, and reports whether the list of servers changes.
func (l *ServerList) recordContacts(called []contact, answers []bool) (changed bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i, old := range called {
		c := l.contacts[old.server.ID]
		if c == nil {
			continue
		}
		if answers[i] && c.answered.IsZero() && !l.deps.AddressLost() && l.contactLog.Allow(contactWarning) {
			l.log.Warn("gossip does not reach a server that answers at its server port; this agent keeps using it. "+
				"If this repeats, allow TCP and UDP between all agents on the gossip port",
				zap.String("server", describe(c.server)), zap.Int("gossip_port", l.gossipPortOf(c.server.Name)))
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
func (l *ServerList) gossipPortOf(name string) int {
	if m, ok := l.pool.Member(name); ok {
		return int(m.Port)
	}
	return int(l.pool.cfg.Gossip.Bind.Port())
}
