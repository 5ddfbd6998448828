package recurse

import (
	"container/list"
	"context"
	"sync"
	"time"
)

// This file keeps a slow domain, a slow zone or a busy client from using up all slots for upstream queries (G13). Each query needs
// a slot in several quotas (type share): those of its domain, zone and client, and the total.

const (
	// maxQueue is the total time that a query waits for slots in full quotas. It exceeds leastPatience, so that an overdue lookup
	// can be evicted before the wait ends.
	maxQueue = 750 * time.Millisecond
	// A lookup is overdue after patienceFactor times the average latency of its upstream. The minimum is leastPatience, because a
	// resolver may need that long for an uncached name. unknownPatience applies to an upstream that has never replied.
	patienceFactor  = 4
	leastPatience   = 500 * time.Millisecond
	unknownPatience = time.Second
	// recheckEvery is how often a full quota checks whether its oldest query is overdue. The oldest query can change between
	// checks.
	recheckEvery = 50 * time.Millisecond
	// modestPart decides which clients get free slots first: those that hold fewer than limit/modestPart slots, where limit is the
	// size of the quota.
	modestPart = 4
)

// gaveWay is the error of an overdue lookup that was evicted from a full quota.
type gaveWay struct{ full share }

func (gaveWay) Error() string {
	return "the lookup took far longer than usual, and gave way to a newer one"
}
func (gaveWay) Unwrap() error { return ErrBusy }

// patience returns how long a lookup at this upstream may run before it can be evicted in favour of a waiting query.
func (u *remote) patience() time.Duration {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.repliedAt.IsZero() && !u.down.Load() {
		return unknownPatience
	}
	return max(leastPatience, patienceFactor*u.delay)
}

// admission limits concurrent upstream queries by handing out slots in quotas.
type admission struct {
	mu     sync.Mutex
	groups map[share]*group
}

// group tracks the queries that hold or wait for a slot in one quota. An empty group is deleted.
type group struct {
	share share
	limit int
	held  list.List // of *ticket, the oldest first
	// Queues of the *ticket values that wait for a slot. Clients with few queries (see modestPart) are served first.
	modest, others list.List
	timer          *time.Timer // calls settle while queries wait
}

// ticket records the slots that a query holds, one in each of its quotas. It is guarded by admission.mu.
type ticket struct {
	places  [shareKinds]place // indexed by shareKind
	queue   *list.List        // the queue in which the ticket waits, or nil
	granted chan struct{}
	server  *remote // the first upstream that the lookup tries; nil until the lookup starts
	began   time.Time
	cancel  context.CancelCauseFunc
}

type place struct {
	group   *group
	element *list.Element
}

// enter acquires a slot in each of the given quotas. It starts with the narrowest, so that a waiting query holds no slot in a wider
// quota. If it cannot get all slots within maxQueue, it returns nil and the quota that was full.
func (a *admission) enter(ctx context.Context, shares *[shareKinds]share, limits *[shareKinds]int) (*ticket, share) {
	t := new(ticket)
	var end time.Time
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, s := range shares {
		if s == (share{}) {
			continue
		}
		g := a.groups[s]
		if g == nil {
			g = &group{share: s}
			a.groups[s] = g
		}
		if g.limit = limits[s.kind]; g.held.Len() < g.limit {
			g.hold(t)
			continue
		}
		if end.IsZero() {
			end = time.Now().Add(maxQueue)
		}
		queue := &g.others
		if own := a.groups[shares[clientShare]]; own == nil || own.held.Len() < g.limit/modestPart {
			queue = &g.modest
		}
		if !a.await(ctx, t, g, queue, end) {
			a.release(t)
			return nil, s
		}
	}
	return t, share{}
}

// await queues t for a slot in g and reports whether t got one before the deadline end. It fails immediately if g.limit tickets are
// already in the queue. It releases a.mu while it waits.
func (a *admission) await(ctx context.Context, t *ticket, g *group, queue *list.List, end time.Time) bool {
	t.queue, t.granted = queue, make(chan struct{})
	waiting := queue.PushBack(t)
	a.settle(g)
	if t.queue != nil && queue.Len() <= g.limit {
		a.mu.Unlock()
		timer := time.NewTimer(time.Until(end))
		select {
		case <-t.granted:
		case <-timer.C:
		case <-ctx.Done():
		}
		timer.Stop()
		a.mu.Lock()
	}
	if t.queue == nil {
		return true
	}
	queue.Remove(waiting)
	return false
}

// begin records that a ticket's lookup is under way.
func (a *admission) begin(t *ticket, server *remote, cancel context.CancelCauseFunc) {
	now := time.Now()
	a.mu.Lock()
	defer a.mu.Unlock()
	t.server, t.began, t.cancel = server, now, cancel
}

// leave releases t's slots. It does nothing if t has been evicted.
func (a *admission) leave(t *ticket) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.release(t)
}

func (a *admission) release(t *ticket) {
	places := t.places
	t.places = [shareKinds]place{}
	for _, p := range places {
		if p.group != nil {
			p.group.held.Remove(p.element)
		}
	}
	for _, p := range places {
		if p.group != nil {
			p.group.fill()
			a.dropIfEmpty(p.group)
		}
	}
}

// settle evicts overdue lookups from g, oldest first, as long as other queries wait for a slot.
func (a *admission) settle(g *group) {
	for g.fill(); g.modest.Len()+g.others.Len() > 0; {
		oldest := g.held.Front().Value.(*ticket)
		left := recheckEvery
		if oldest.server != nil {
			left = oldest.server.patience() - time.Since(oldest.began)
		}
		if left > 0 {
			a.settleAfter(g, min(left, recheckEvery))
			return
		}
		oldest.cancel(gaveWay{g.share})
		a.release(oldest)
	}
}

func (a *admission) settleAfter(g *group, d time.Duration) {
	if g.timer != nil {
		g.timer.Reset(d)
		return
	}
	g.timer = time.AfterFunc(d, func() {
		a.mu.Lock()
		defer a.mu.Unlock()
		a.settle(g)
	})
}

func (a *admission) dropIfEmpty(g *group) {
	if g.held.Len() > 0 {
		return
	}
	delete(a.groups, g.share)
	if g.timer != nil {
		g.timer.Stop()
	}
}

// fill gives g's free slots to waiting tickets.
func (g *group) fill() {
	for _, queue := range [...]*list.List{&g.modest, &g.others} {
		for queue.Len() > 0 && g.held.Len() < g.limit {
			t := queue.Remove(queue.Front()).(*ticket)
			g.hold(t)
			t.queue = nil
			close(t.granted)
		}
	}
}

func (g *group) hold(t *ticket) { t.places[g.share.kind] = place{g, g.held.PushBack(t)} }
