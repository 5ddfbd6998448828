package recurse

import (
	"container/list"
	"context"
	"sync"
	"time"
)

// This file keeps a slow domain, a slow zone or a busy client from using up the places of the others (G13).

const (
	// maxQueue is how long a query waits for a place in the shares that are full. It is longer than leastPatience, so that a place
	// comes free in time.
	maxQueue = 750 * time.Millisecond
	// A lookup is overdue after patienceFactor times the usual delay of its server, and not before leastPatience, which a resolver
	// may need for a name that it has not cached. unknownPatience is for a server that has never replied.
	patienceFactor  = 4
	leastPatience   = 500 * time.Millisecond
	unknownPatience = time.Second
	// recheckEvery is how often a full share looks at its oldest query, which may have changed.
	recheckEvery = 50 * time.Millisecond
	// A client is modest if it has less than one in modestPart of a share's places.
	modestPart = 4
)

// gaveWay is the error of an overdue lookup that has lost its place in a full share.
type gaveWay struct{ full share }

func (gaveWay) Error() string {
	return "the lookup took far longer than usual, and gave way to a newer one"
}
func (gaveWay) Unwrap() error { return ErrBusy }

// patience returns how long a lookup at this upstream may keep its place while others wait.
func (u *remote) patience() time.Duration {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.repliedAt.IsZero() && !u.down.Load() {
		return unknownPatience
	}
	return max(leastPatience, patienceFactor*u.delay)
}

// admission hands out the places for queries in progress.
type admission struct {
	mu     sync.Mutex
	groups map[share]*group
}

// group holds the queries of one share. It exists while there are any.
type group struct {
	share share
	limit int
	held  list.List // of *ticket, the oldest first
	// The queues have the *ticket of those who wait. Modest clients go first.
	modest, others list.List
	timer          *time.Timer // calls settle while queries wait
}

// ticket is a query's claim to a place in each of its shares. The admission's mutex guards it.
type ticket struct {
	places  [shareKinds]place // by kind
	queue   *list.List        // where it waits, or nil
	granted chan struct{}
	server  *remote // the first that its lookup asks; nil before that has begun
	began   time.Time
	cancel  context.CancelCauseFunc
}

type place struct {
	group   *group
	element *list.Element
}

// enter takes a place in each share. The narrow shares come first, so that what waits for one takes no place in a wider one.
// If it gets no place within maxQueue, it returns nil and the share that was full.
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

// await queues a ticket until it has a place in g. It gives up at end, and at once if the queue is as long as the limit.
// It releases the mutex while it waits.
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

// leave gives up a ticket's places, unless it has lost them.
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

// settle makes the overdue lookups of a group give way while queries wait.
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

// fill gives the free places to those who wait.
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
