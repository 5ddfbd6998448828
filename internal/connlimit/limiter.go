// Package connlimit limits a listener's connections, in total and per client address. A
// connection that exceeds a limit is refused before its first byte is read. If the protocol
// reports which connections are busy, idle ones can be evicted to make room for new ones,
// and the memory they hold is bounded.
//
// Rate and Sources are rate limiters, global and per address respectively.
// Setting deadlines is left to the protocol served on the listener.
package connlimit

import (
	"container/list"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"

	"consul.internal/internal/fault"
	"consul.internal/internal/socket"
)

// Limits configures a Limiter. A zero field means no limit.
type Limits struct {
	Total      int
	PerAddress int
	// Replace makes the Limiter evict an idle connection, rather than refuse a new one, when Total is reached. The evicted
	// connection preferably belongs to a client with more idle connections than the new client. If there is none, the longest-idle
	// connection is evicted, provided that the new client has few idle connections. The server must call Conn.Busy to protect
	// active connections.
	Replace bool
	// WaitingBytes limits the total number of bytes read from idle connections.
	WaitingBytes int64
}

// fairShare is how many bytes an idle connection may send regardless of WaitingBytes. An ordinary request header fits, so normal
// clients keep their connections during a flood.
const fairShare = 8 << 10

const (
	// few is a threshold for eviction.
	// A client with fewer idle connections than this may always evict the longest-idle connection of any client.
	few = 8
	// looked is how many of the longest-idle connections are considered for eviction.
	looked = 32
)

// Refusal says which limit a connection exceeds.
type Refusal struct {
	From  netip.Addr
	Total bool // it is Limits.Total, so the client need not be at fault; otherwise it is Limits.PerAddress
	Limit int
}

// Limiter enforces one set of limits across one or more listeners.
type Limiter struct {
	refused func(net.Conn, Refusal)
	held    atomic.Int64 // bytes read by idle connections
	bytes   atomic.Int64 // limits.WaitingBytes

	mu      sync.Mutex
	limits  Limits
	total   int
	byAddr  map[netip.Addr]int
	waits   map[netip.Addr]int // idle connections by address
	waiting list.List          // of *Conn, longest idle first
}

// New returns a Limiter that passes each over-limit connection to the refused callback, which
// must close it and must not block. If refused is nil, the connection is closed without a reply.
func New(limits Limits, refused func(net.Conn, Refusal)) *Limiter {
	if refused == nil {
		refused = func(c net.Conn, _ Refusal) { _ = c.Close() } // the peer needs no reply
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

// Listen wraps l in a listener whose Accept skips connections that exceed a limit.
func (d *Limiter) Listen(l net.Listener) net.Listener { return &listener{Listener: l, limiter: d} }

// Limit wraps l with a dedicated Limiter. A connection that exceeds a limit is closed
// immediately and its address is passed to the refused callback, if non-nil.
func Limit(l net.Listener, limits Limits, refused func(addr netip.Addr)) net.Listener {
	return New(limits, func(c net.Conn, r Refusal) {
		_ = c.Close() // the peer needs no reply
		if refused != nil {
			refused(r.From)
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

// enter admits raw and wraps it. If a limit is exceeded, it calls d.refused and returns nil.
func (d *Limiter) enter(raw net.Conn) *Conn {
	c := &Conn{Conn: raw, limiter: d, addr: remote(raw)}
	d.mu.Lock()
	l := d.limits
	ok := !c.addr.IsValid() || l.PerAddress <= 0 || d.byAddr[c.addr] < l.PerAddress
	refusal := Refusal{From: c.addr, Limit: l.PerAddress}
	var gone *Conn
	if ok && l.Total > 0 && d.total >= l.Total {
		if gone = d.yielding(c.addr); gone != nil {
			d.leave(gone)
		} else {
			ok, refusal.Total, refusal.Limit = false, true, l.Total
		}
	}
	if ok {
		d.total++
		d.byAddr[c.addr]++
		d.wait(c)
	}
	d.mu.Unlock()
	if gone != nil {
		_ = gone.Conn.Close() // the goroutine serving the evicted connection sees an error
	}
	if !ok {
		d.refused(raw, refusal)
		return nil
	}
	c.reads.Store(true)
	return c
}

// yielding returns the idle connection to evict for a new connection from the given address, or nil. It prefers to evict from an
// address with more idle connections. An address with many idle connections may not replace its own, because a flood would keep the
// process busy evicting. d.mu must be held.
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

// leave releases c's slot. It is idempotent. d.mu must be held.
func (d *Limiter) leave(c *Conn) {
	if c.left {
		return
	}
	c.left = true
	d.work(c)
	d.total--
	d.byAddr[c.addr]--
	if d.byAddr[c.addr] <= 0 {
		delete(d.byAddr, c.addr)
	}
}

// wait appends c to the idle list. d.mu must be held.
func (d *Limiter) wait(c *Conn) {
	if d.limits.Replace && !c.left && c.place == nil {
		c.place = d.waiting.PushBack(c)
		d.waits[c.addr]++
	}
}

// work removes c from the idle list. d.mu must be held.
func (d *Limiter) work(c *Conn) {
	if c.place == nil {
		return
	}
	d.waiting.Remove(c.place)
	c.place = nil
	d.waits[c.addr]--
	if d.waits[c.addr] <= 0 {
		delete(d.waits, c.addr)
	}
}

// Conn is an accepted connection. It counts as idle until Busy is called.
type Conn struct {
	net.Conn
	limiter *Limiter
	addr    netip.Addr
	reads   atomic.Bool  // whether reads count toward Limits.WaitingBytes
	held    atomic.Int64 // this connection's share of limiter.held

	place *list.Element // place and left are guarded by limiter.mu
	left  bool
}

// NetConn returns the underlying connection.
func (c *Conn) NetConn() net.Conn { return c.Conn }

// Reset closes the connection so that the peer sees an error. It does nothing for a nil Conn.
func (c *Conn) Reset() {
	if c != nil {
		socket.DiscardUnsent(c)
		_ = c.Close() // fails only if the connection is closed
	}
}

// ConnOf unwraps layers such as TLS and returns the underlying Conn, or nil if there is none.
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

// Known signals that the request header is complete, so c's reads no longer count toward
// Limits.WaitingBytes. It does nothing for a nil Conn.
func (c *Conn) Known() {
	if c == nil {
		return
	}
	c.reads.Store(false)
	c.limiter.held.Add(-c.held.Swap(0))
}

// Busy marks the connection as serving a request, which protects it from eviction.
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

// Read implements net.Conn. Bytes read while c is idle count toward Limits.WaitingBytes.
func (c *Conn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if n <= 0 || !c.reads.Load() {
		return n, err
	}
	mine := c.held.Add(int64(n))
	all := c.limiter.held.Add(int64(n))
	if limit := c.limiter.bytes.Load(); limit > 0 && all > limit && mine > fairShare {
		return n, fault.Newf(fault.RateLimited,
			"closed a connection with an unfinished request, because all unfinished requests together use too much memory; "+
				"try again, and look for clients that send slowly")
	}
	return n, err
}

// Close closes the connection and releases its slot in the Limiter.
func (c *Conn) Close() error {
	err := c.Conn.Close()
	c.Known()
	c.limiter.mu.Lock()
	defer c.limiter.mu.Unlock()
	c.limiter.leave(c)
	return err
}
