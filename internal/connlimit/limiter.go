// Package connlimit limits the connections of a listener, in all and by address. A
// connection above a limit is refused before its first byte is read. Where a protocol
// reports which of its connections are busy, idle ones give way to new ones, and the
// memory that they may hold is bounded.
//
// Rate and Sources limit how often something happens, in all and by address.
// Deadlines belong to the protocol behind the listener.
package connlimit

import (
	"container/list"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"

	"consul.internal/internal/fault"
)

// Limits of one Limiter. Zero means no limit.
type Limits struct {
	Total      int
	PerAddress int
	// Replace closes an idle connection, not the new one, when Total is reached: one
	// from an address with more idle connections than that of the new one, or with few
	// if there is no such address. The protocol must report its work by Busy.
	Replace bool
	// WaitingBytes limits the bytes that all idle connections have sent.
	WaitingBytes int64
}

// fairShare is what each idle connection may send in any case: the header of an
// ordinary request, so that a flood closes only connections that are part of it.
const fairShare = 8 << 10

const (
	// few idle connections of an address are safe from other addresses, as long as
	// there are others to close.
	few = 8
	// looked is how many of the connections that are idle for longest are considered.
	looked = 32
)

// Limiter has one set of limits for one or several listeners.
type Limiter struct {
	refused func(net.Conn, netip.Addr)
	held    atomic.Int64 // bytes read by idle connections
	bytes   atomic.Int64 // limits.WaitingBytes

	mu      sync.Mutex
	limits  Limits
	total   int
	byAddr  map[netip.Addr]int
	waits   map[netip.Addr]int // idle connections by address
	waiting list.List          // of *Conn, the one that is idle for longest first
}

// New returns a limiter. refused is called with each connection above a limit and
// closes it; it must not block. nil closes it without a reply.
func New(limits Limits, refused func(net.Conn, netip.Addr)) *Limiter {
	if refused == nil {
		refused = func(c net.Conn, _ netip.Addr) { _ = c.Close() } // the peer needs no reply
	}
	d := &Limiter{refused: refused, byAddr: map[netip.Addr]int{}, waits: map[netip.Addr]int{}}
	d.SetLimits(limits)
	return d
}

// SetLimits changes the limits for new connections.
func (d *Limiter) SetLimits(l Limits) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.limits = l
	d.bytes.Store(l.WaitingBytes)
}

// Listen wraps l. Accept skips connections above a limit.
func (d *Limiter) Listen(l net.Listener) net.Listener { return &listener{Listener: l, limiter: d} }

// Limit wraps l with limits of its own. A connection above a limit is closed at once,
// and refused is called with its address.
func Limit(l net.Listener, limits Limits, refused func(addr netip.Addr)) net.Listener {
	return New(limits, func(c net.Conn, a netip.Addr) {
		_ = c.Close() // the peer needs no reply
		if refused != nil {
			refused(a)
		}
	}).Listen(l)
}

type listener struct {
	net.Listener
	limiter *Limiter
}

func (l *listener) Accept() (net.Conn, error) {
	for {
		c, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		if in := l.limiter.enter(c); in != nil {
			return in, nil
		}
	}
}

// remote returns the peer's address; peers without one (unix sockets) share the zero
// address.
func remote(c net.Conn) netip.Addr {
	if a, ok := c.RemoteAddr().(*net.TCPAddr); ok {
		return a.AddrPort().Addr().Unmap()
	}
	return netip.Addr{}
}

// enter accepts a connection, or passes it to refused and returns nil.
func (d *Limiter) enter(raw net.Conn) *Conn {
	c := &Conn{Conn: raw, limiter: d, addr: remote(raw)}
	d.mu.Lock()
	l := d.limits
	ok := !c.addr.IsValid() || l.PerAddress <= 0 || d.byAddr[c.addr] < l.PerAddress
	var gone *Conn
	if ok && l.Total > 0 && d.total >= l.Total {
		if gone = d.yielding(c.addr); gone != nil {
			d.leave(gone)
		} else {
			ok = false
		}
	}
	if ok {
		d.total++
		d.byAddr[c.addr]++
		d.wait(c)
	}
	d.mu.Unlock()
	if gone != nil {
		_ = gone.Conn.Close() // the goroutine that serves it gets an error
	}
	if !ok {
		d.refused(raw, c.addr)
		return nil
	}
	c.reads.Store(true)
	return c
}

// yielding returns the connection that a new one from an address replaces, or nil. An
// address with many idle connections loses one to an address with fewer. Connections of
// one address never replace each other: a flood would keep the process busy with that.
// d.mu is held.
func (d *Limiter) yielding(newcomer netip.Addr) *Conn {
	if !d.limits.Replace {
		return nil
	}
	has := d.waits[newcomer]
	for e, n := d.waiting.Front(), 0; e != nil && n < looked; e, n = e.Next(), n+1 {
		if c := e.Value.(*Conn); d.waits[c.addr] >= has+2 {
			return c
		}
	}
	if first := d.waiting.Front(); first != nil && (has < few || !newcomer.IsValid()) {
		return first.Value.(*Conn)
	}
	return nil
}

// leave removes a connection. d.mu is held.
func (d *Limiter) leave(c *Conn) {
	if c.left {
		return
	}
	c.left = true
	d.work(c)
	d.total--
	if d.byAddr[c.addr]--; d.byAddr[c.addr] <= 0 {
		delete(d.byAddr, c.addr)
	}
}

// wait adds a connection to the idle ones. d.mu is held.
func (d *Limiter) wait(c *Conn) {
	if d.limits.Replace && !c.left && c.place == nil {
		c.place = d.waiting.PushBack(c)
		d.waits[c.addr]++
	}
}

// work removes a connection from the idle ones. d.mu is held.
func (d *Limiter) work(c *Conn) {
	if c.place == nil {
		return
	}
	d.waiting.Remove(c.place)
	c.place = nil
	if d.waits[c.addr]--; d.waits[c.addr] <= 0 {
		delete(d.waits, c.addr)
	}
}

// Conn is an accepted connection. It is idle until Busy.
type Conn struct {
	net.Conn
	limiter *Limiter
	addr    netip.Addr
	reads   atomic.Bool  // whether reads count as those of an idle connection
	held    atomic.Int64 // bytes counted so

	place *list.Element // guarded by limiter.mu, as left is
	left  bool
}

// ConnOf returns the Conn below c, which may have layers such as TLS above it; nil if
// there is none.
func ConnOf(c net.Conn) *Conn {
	for c != nil {
		switch t := c.(type) {
		case *Conn:
			return t
		case interface{ NetConn() net.Conn }:
			c = t.NetConn()
		default:
			return nil
		}
	}
	return nil
}

// Known stops counting what the connection reads as idle: its request's header is
// complete. It does nothing for a nil Conn.
func (c *Conn) Known() {
	if c == nil {
		return
	}
	c.reads.Store(false)
	c.limiter.held.Add(-c.held.Swap(0))
}

// Busy marks the connection as working on a request, so that no other one replaces it.
// It does nothing for a nil Conn.
func (c *Conn) Busy() {
	if c == nil {
		return
	}
	c.Known()
	c.limiter.mu.Lock()
	defer c.limiter.mu.Unlock()
	c.limiter.work(c)
}

// Idle marks the connection as idle again.
func (c *Conn) Idle() {
	if c == nil {
		return
	}
	c.reads.Store(true)
	c.limiter.mu.Lock()
	defer c.limiter.mu.Unlock()
	c.limiter.wait(c)
}

// Read reads from the connection and counts the bytes that idle connections have sent.
func (c *Conn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if n <= 0 || !c.reads.Load() {
		return n, err
	}
	mine := c.held.Add(int64(n))
	all := c.limiter.held.Add(int64(n))
	if limit := c.limiter.bytes.Load(); limit > 0 && all > limit && mine > fairShare {
		return n, fault.Newf(fault.RateLimited, "closed a connection with an unfinished request, because all unfinished requests together use too much memory; try again, and look for clients that send slowly")
	}
	return n, err
}

// Close closes the connection and frees its place.
func (c *Conn) Close() error {
	err := c.Conn.Close()
	c.Known()
	c.limiter.mu.Lock()
	defer c.limiter.mu.Unlock()
	c.limiter.leave(c)
	return err
}
