package recurse

import (
	"net/netip"
	"slices"
	"time"

	"github.com/miekg/dns"

	"consul.internal/model/catalog"
)

// This file chooses the connection for a query to an encrypted upstream (G13).
//
// A server may work on only a few queries of a connection at a time, and does not advertise the number: dnsdist handles one over TLS, and
// BIND handles 23. A query for a dead domain occupies its slot for about 10 s, even after the agent has given up.
// The pool therefore learns how many unanswered queries a reply can overtake (pool.overtakes), and follows three rules:
//
//   - A connection with more overdue queries than that is stalled, and new queries avoid it.
//   - An overdue query with more queries than that ahead of it may be blocked. It is sent again where nothing can block it.
//   - Related queries may stall only a share of the connections. Beyond that share, they queue behind each other.
//
// For example, n1.dead.example and www.example.net are sent to dnsdist on one connection. After 200 ms, www.example.net is sent
// again on a second connection. While n1.dead.example is overdue, further names of dead.example get connections of their own, and
// share them once there are 24.
//
// A parent can exceed its share. Over HTTP/1.1, each query of a burst opens a connection before any is overdue, and each timeout ends a
// connection that must be replaced. The excess does not count for the registered domain, so one dead parent cannot use up that share.
//
// A share also holds back the healthy names of its parent or client, because a new name does not show whether it is dead.
// A parent that has healthy names therefore gets the larger share of a client. Still larger shares hurt other clients: 15 dead queries a
// second, each on its own connection, fill the 150 slots of a BIND server behind dnsdist.
// Half that rate is enough if other queries queue behind them.

const (
	// leastOverdue is the minimum time after which a query is overdue.
	leastOverdue = 200 * time.Millisecond
	// sendJitter is the time within which queries may be written to a connection in any order.
	sendJitter = 20 * time.Millisecond
	// serverPatience is how long a resolver works on a query for a dead domain.
	serverPatience = 10 * time.Second

	// These shares limit how many connections related overdue queries may occupy. Servers accept only a few connections: BIND accepts 150
	// from all clients combined, and dnsdist needs one of those for each query in progress.

	// connsPerParent is the share of a parent name at a server that handles one query at a time. Other servers need fewer connections.
	// A registered domain gets one and a half times as many.
	connsPerParent = 24
	// leastPerParent is the smallest share of a parent name. It also applies while many domains are slow at once.
	leastPerParent = 4
	// connsPerClient is the share of a client. A first attempt does not count if the share of its parent covers it.
	connsPerClient = 48
)

// origin holds the attributes that related queries have in common.
type origin struct {
	parent string // the name without its first label, but no shorter than domain
	domain string
	client netip.Addr
}

func originOf(q *Query) origin {
	name := catalog.Fold(q.Question.Name)
	o := origin{domain: domainOf(name, q.Route.Zone), client: q.Client}
	next, _ := dns.NextLabel(name, 0)
	o.parent = name[min(next, len(name)-len(o.domain)):]
	return o
}

// attempt is a query on one connection.
type attempt struct {
	origin
	patience time.Duration // the time after which the query is overdue
	conn     *conn
	takenAt  time.Time
	extra    bool // see need
	opened   bool // the connection was opened for this attempt
	suspect  bool // a query of the same parent was overdue, so this one counts as overdue from the start
	live     bool // a query of the same parent has got a reply since takenAt
}

// overdueAfter returns how long a query may wait for u before it is overdue. Most of the timeout remains for another attempt.
func (u *remote) overdueAfter(timeout time.Duration) time.Duration {
	u.mu.Lock()
	defer u.mu.Unlock()
	return min(max(leastOverdue, 2*u.delay), timeout/4)
}

// sentAt returns when the query was sent. The connection must be established.
func (a *attempt) sentAt() time.Time {
	if a.takenAt.Before(a.conn.readyAt) {
		return a.conn.readyAt
	}
	return a.takenAt
}

func (a *attempt) overdue(now time.Time) bool {
	return a.conn.session != nil && now.Sub(a.sentAt()) >= a.patience
}

// sentBefore counts the other queries in progress on this attempt's connection that were sent before the given time.
func (a *attempt) sentBefore(t time.Time) (n int) {
	for _, other := range a.conn.attempts {
		if other != a && other.sentAt().Before(t) {
			n++
		}
	}
	return n
}

// blockedIn returns the time left until attempt a is overdue.
// If no time is left, it reports whether other queries may be blocking the attempt.
func (p *pool) blockedIn(a *attempt) (left time.Duration, blocked bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if a.conn.session == nil {
		return a.patience, false
	}
	if left = a.patience - time.Since(a.sentAt()); left > 0 {
		return left, false
	}
	return 0, a.conn.abandoned+a.sentBefore(a.sentAt().Add(sendJitter)) > p.overtakes
}

// load returns the number of queries that the server may be working on, or has yet to start.
func (c *conn) load() int { return c.abandoned + len(c.attempts) }

// need specifies which connections are suitable for an attempt.
type need struct {
	extra bool      // an earlier attempt is still in progress, so this one is only useful where nothing can block it
	alive time.Time // the connection must have been established, or have had a reply, since this time; optional
}

// survey summarizes the state of the pool's connections, as it affects a new query.
type survey struct {
	suspect bool    // a query of the same parent is overdue
	spent   bool    // related queries have used up a share of the connections
	behind  []*conn // the connections of that share that accept queries
	moving  []*conn // the connections that accept queries and are not stalled, the oldest first
}

// survey inspects the connections for a query with origin o. The caller must hold the pool's mutex.
func (p *pool) survey(o origin, now time.Time) (s survey) {
	const parent, domain, client = 0, 1, 2
	var held [3][]*conn
	few := max(leastPerParent, connsPerParent/(1+p.overtakes))
	ofSibling := map[string]int{} // the connections of each other parent of the domain that has no healthy names
	live := false
	count := func(a *attempt) {
		live = live || (a.live && a.parent == o.parent)
		inDomain := a.domain == o.domain
		if inDomain && a.parent != o.parent && !a.live && !slices.Contains(held[domain], a.conn) {
			ofSibling[a.parent]++
			inDomain = ofSibling[a.parent] <= few
		}
		for kind, related := range [...]bool{a.parent == o.parent, inDomain, a.client == o.client && (a.extra || !a.suspect)} {
			if related && !slices.Contains(held[kind], a.conn) {
				held[kind] = append(held[kind], a.conn)
			}
		}
	}
	for _, c := range p.conns {
		stuck := c.abandoned
		for _, a := range c.attempts {
			if overdue := a.overdue(now); overdue || a.suspect {
				stuck++
				s.suspect = s.suspect || (overdue && a.parent == o.parent)
				count(a)
			}
		}
		if !c.retired && stuck <= p.overtakes {
			s.moving = append(s.moving, c)
		}
	}
	p.timedOut = slices.DeleteFunc(p.timedOut, func(a *attempt) bool { return now.Sub(a.takenAt) > serverPatience })
	for _, a := range p.timedOut {
		count(a)
	}
	limits := [...]int{parent: few, domain: few + few/2, client: connsPerClient}
	if len(p.conns)+len(p.timedOut) >= maxConns {
		limits[parent] = leastPerParent
	} else if live {
		limits[parent], limits[domain] = connsPerClient, connsPerClient
	}
	for kind, conns := range held {
		if len(conns) >= limits[kind] {
			s.spent, s.behind = true, slices.DeleteFunc(conns, func(c *conn) bool { return c.retired })
			break
		}
	}
	return s
}

// markLive marks the unanswered queries under a parent name after another name under that parent has received a reply.
// The caller must hold the pool's mutex.
func (p *pool) markLive(parent string) {
	for _, c := range p.conns {
		for _, a := range c.attempts {
			a.live = a.live || a.parent == parent
		}
	}
}

// abandon records that attempt a has ended without a reply. The caller must hold the pool's mutex.
func (p *pool) abandon(a *attempt, timedOut bool) {
	a.conn.abandoned++
	if timedOut && a.conn.abandoned == 1 {
		p.timedOut = append(p.timedOut, a)
	}
}

// choose returns the connection for attempt a, and sets a.suspect. If it returns nil, open reports whether to open a new connection. The
// caller must hold the pool's mutex.
func (p *pool) choose(a *attempt, n need) (_ *conn, open bool) {
	s := p.survey(a.origin, a.takenAt)
	a.suspect, a.extra = s.suspect, n.extra
	if s.spent && n.extra {
		return nil, false
	}
	if c := leastLoaded(s.behind); c != nil && c.load() < queriesPerConn {
		return c, false
	}
	for _, c := range s.moving {
		alive := c.session == nil || !c.readyAt.Before(n.alive) || !c.repliedAt.Before(n.alive)
		if alive && c.load() <= p.overtakes && c.load() < queriesPerConn {
			return c, false
		}
	}
	// Queries share a connection until one of them is overdue, because most servers work on many at a time.
	c := leastLoaded(s.moving)
	mayShare := !p.serial && !a.suspect && !n.extra
	if c != nil && c.load() < queriesPerConn && mayShare {
		return c, false
	}
	if len(s.moving) < maxConns && len(p.conns) < maxOpen {
		return nil, true
	}
	if n.extra {
		return nil, false
	}
	return c, c == nil
}

// leastLoaded returns the first of the connections with the lowest load, or nil.
func leastLoaded(conns []*conn) *conn {
	if len(conns) == 0 {
		return nil
	}
	return slices.MinFunc(conns, func(a, b *conn) int { return a.load() - b.load() })
}
