package transfer

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"consul.internal/internal/notify"
	"consul.internal/internal/sleep"
	"consul.internal/model/dnszone"
)

// announcer sends the NOTIFY messages for user-defined zones. It keeps one queue of zones per secondary, so a secondary that is
// down costs one message a minute, however many zones it has.
//
// The raft leader notifies all secondaries. A follower notifies only the secondaries that it has served the zone to, because a
// secondary may reject a NOTIFY from any other server.
type announcer struct {
	s    *Server
	wake chan struct{}

	// Server.mu guards the fields below, and those of the queues.
	leading bool
	queues  map[netip.AddrPort]*queue
	busy    int
}

// queue lists the changed zones for which one secondary still needs a NOTIFY.
type queue struct {
	to       netip.AddrPort
	zones    []string
	busy     bool      // a goroutine is sending
	due      time.Time // earliest time for the next message
	failures int       // consecutive messages without a reply
	quiet    time.Time // earliest time to log another failure
}

func (q *queue) add(zone string) {
	if !slices.Contains(q.zones, zone) {
		q.zones = append(q.zones, zone)
	}
}

func newAnnouncer(s *Server) *announcer {
	return &announcer{s: s, wake: make(chan struct{}, 1), queues: map[netip.AddrPort]*queue{}}
}

// Lead makes this server notify all secondaries of user-defined zones until ctx is done. It first announces every zone, because the
// previous leader may have had unsent NOTIFY messages.
func (s *Server) Lead(ctx context.Context) {
	s.mu.Lock()
	s.announcer.leading = true
	s.announceAll()
	s.mu.Unlock()
	<-ctx.Done()
	s.mu.Lock()
	s.announcer.leading = false
	s.mu.Unlock()
}

// announceAll calls announce for each zone. The caller holds s.mu.
func (s *Server) announceAll() {
	for _, h := range s.histories {
		if h.zone != nil {
			s.announce(h.zone)
		}
	}
}

// announce queues the NOTIFY messages for a zone. The caller holds s.mu.
func (s *Server) announce(z *dnszone.Zone) {
	a := s.announcer
	for _, to := range notifyList(z) {
		if !a.owes(z.Name, to) {
			continue
		}
		if a.queues[to] == nil {
			a.queues[to] = &queue{to: to}
		}
		a.queues[to].add(z.Name)
		a.signal()
	}
}

func notifyList(z *dnszone.Zone) (list []netip.AddrPort) {
	for _, text := range z.Settings.Transfer.Notify {
		if to, err := netip.ParseAddrPort(text); err == nil { // the leader has validated the address
			list = append(list, to)
		}
	}
	return list
}

// owes reports whether this server is responsible for notifying the given secondary about zone. The caller holds s.mu.
func (a *announcer) owes(zone string, to netip.AddrPort) bool {
	s, h := a.s, a.s.histories[zone]
	if h == nil || h.zone == nil || h.zone.Empty() {
		return false
	}
	if s.domain == "" || zone == s.domain || !s.rights.zone(zone) {
		return false
	}
	return a.leading || h.served[plain(to.Addr())]
}

func (a *announcer) signal() {
	notify.Signal(a.wake)
}

// run sends the queued NOTIFY messages until ctx is done.
func (a *announcer) run(ctx context.Context) {
	var wg sync.WaitGroup
	defer wg.Wait()
	for {
		due, next := a.takeDue(time.Now())
		for _, q := range due {
			wg.Go(func() { a.drain(ctx, q) })
		}
		var later <-chan time.Time
		if !next.IsZero() {
			later = time.After(time.Until(next))
		}
		select {
		case <-a.wake:
		case <-later:
		case <-ctx.Done():
			return
		}
	}
}

// takeDue returns the queues that may send now, and marks them as busy. It also returns the time at which the next queue is due, or
// the zero time.
func (a *announcer) takeDue(now time.Time) (due []*queue, next time.Time) {
	a.s.mu.Lock()
	defer a.s.mu.Unlock()
	for to, q := range a.queues {
		switch {
		case a.busy == a.s.limits.notifyAtOnce:
			return due, time.Time{} // drain wakes run when it finishes
		case q.busy:
		case len(q.zones) == 0:
			if now.After(q.due) && now.After(q.quiet) {
				delete(a.queues, to)
			}
		case !q.due.After(now):
			q.busy, due = true, append(due, q)
			a.busy++
		case next.IsZero() || q.due.Before(next):
			next = q.due
		}
	}
	return due, next
}

// drain sends a NOTIFY for each zone currently in q. It stops at the first message that gets no reply.
func (a *announcer) drain(ctx context.Context, q *queue) {
	s := a.s
	s.mu.Lock()
	n := len(q.zones)
	s.mu.Unlock()
	for range n {
		z := a.pop(q)
		if z != nil && (!a.settle(ctx, q, z, a.send(ctx, q.to, z)) || !sleep.For(ctx, s.limits.notifyGap)) {
			break
		}
	}
	s.mu.Lock()
	q.busy, q.due = false, time.Now().Add(sleep.Doubled(q.failures, s.limits.notifyMin, s.limits.notifyMax))
	a.busy--
	s.mu.Unlock()
	a.signal()
}

// pop removes the first zone from q and returns the zone's latest version. It returns nil if the NOTIFY is no longer needed.
func (a *announcer) pop(q *queue) *dnszone.Zone {
	a.s.mu.Lock()
	defer a.s.mu.Unlock()
	name := q.zones[0]
	q.zones = q.zones[1:]
	if !a.owes(name, q.to) || !slices.Contains(notifyList(a.s.histories[name].zone), q.to) {
		return nil
	}
	return a.s.histories[name].zone
}

func (a *announcer) send(ctx context.Context, to netip.AddrPort, z *dnszone.Zone) error {
	t, soa := &secondary{s: a.s, to: to, from: a.s.config().from(to.Addr())}, z.SOA()
	if soa == nil {
		return rejection{errors.New("bug: the zone has no SOA record; please report this")}
	}
	if name := z.Settings.Transfer.NotifyKey; name != "" {
		key := a.s.deps.Key(name)
		if !key.BelongsTo(z.Name) {
			return rejection{fmt.Errorf(`the zone has no TSIG key %s to sign the message: create it with "consul dns key create"`,
				dnszone.Display(name))}
		}
		t.key = keyOf(key)
	}
	return t.send(ctx, soa)
}

// settle counts and logs the outcome of a NOTIFY, and reports whether to continue with the queue. An unanswered NOTIFY is queued
// again. A rejected NOTIFY is not, because the secondary may be transferring the zone from another datacenter.
func (a *announcer) settle(ctx context.Context, q *queue, z *dnszone.Zone, err error) bool {
	if ctx.Err() != nil {
		return false
	}
	s := a.s
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, rejected := errors.AsType[rejection](err); err == nil || rejected {
		q.failures = 0
	} else {
		q.failures++
		q.add(z.Name)
	}
	if err == nil {
		s.count.told.Add(1)
		return true
	}
	s.count.untold.Add(1)
	if now := time.Now(); !now.Before(q.quiet) {
		q.quiet = now.Add(s.limits.notifyWarn)
		s.deps.Logger.Warn("could not notify a secondary DNS server that a DNS zone has changed; "+
			"unless another datacenter notifies it, it learns of changes only at the zone's refresh interval",
			zap.String("zone", dnszone.Display(z.Name)), zap.Stringer("secondary", q.to), zap.Error(err))
	}
	return q.failures == 0
}
