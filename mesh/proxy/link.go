package proxy

import (
	"container/list"
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/netip"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"go.uber.org/zap"
)

// stream is a TCP or Unix connection.
type stream interface {
	net.Conn
	syscall.Conn
	CloseWrite() error
}

// link holds the state of one proxied connection, from accept to close.
type link struct {
	p         *Proxy
	accepted  stream
	began     time.Time
	handshake *list.Element // element of Proxy.handshakes; guarded by Proxy.mu
	limit     *atomic.Int64 // connection counter to decrement on release; may be nil
	load      *atomic.Int64 // the dialed instance's connection counter, decremented on release; may be nil

	// The following fields are set before established becomes true.
	pair    Pair
	counts  *counts
	sidecar *sidecar
	plain   stream // connection to the local application
	wire    *wire  // connection to the peer
	tls     *tls.Conn
	halves  [2]direction
	toPlain sender

	established atomic.Bool
	directions  atomic.Int32 // number of directions still running
	active      atomic.Bool  // data was transferred since the last call to inspect
	// plainFailed is set if a write to the plaintext socket consumed its ECONNRESET. The socket's reader then sees a clean EOF.
	plainFailed atomic.Bool

	trialUntil atomic.Pointer[time.Time] // end of the intention trial that lets this denied connection through, or nil

	// The following fields are used only by inspect.
	silentSince time.Time
	orphaned    bool
	unanswered  time.Time // when inspect first saw unacknowledged data; zero if the peer is acknowledging

	mu      sync.Mutex
	dialed  stream // the outgoing socket; nil until dial succeeds
	aborted bool
}

// newLink registers an accepted connection, or closes it if there are too many.
func (p *Proxy) newLink(c stream) (*link, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.links) >= p.cfg.MaxConnections || p.life.Err() != nil {
		reset(c)
		return nil, fmt.Errorf("the proxy has %d connections, a quarter of the files that it may open; raise LimitNOFILE", len(p.links))
	}
	l := &link{p: p, accepted: c, began: time.Now()}
	p.links[l] = struct{}{}
	return l, nil
}

// maxHandshakes limits the number of unauthenticated connections, each of which uses about 30 KB.
const maxHandshakes = 4096

// unverified adds l to the list of unauthenticated connections. If the list is full, the oldest
// connection is closed, so that stalled peers cannot lock out new ones.
func (l *link) unverified() {
	p := l.p
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.handshakes.Len() >= max(1, min(maxHandshakes, p.cfg.MaxConnections/2)) {
		p.handshakes.Remove(p.handshakes.Front()).(*link).abort()
	}
	l.handshake = p.handshakes.PushBack(l)
}

// verified removes l from the list of unauthenticated connections.
func (l *link) verified() {
	l.p.mu.Lock()
	defer l.p.mu.Unlock()
	if l.handshake != nil {
		l.p.handshakes.Remove(l.handshake)
		l.handshake = nil
	}
}

// admit increments count until l is released and reports whether it is within the given limit.
// A limit of 0 means unlimited.
func (l *link) admit(count *atomic.Int64, most int) bool {
	l.limit = count
	return count.Add(1) <= int64(most) || most <= 0
}

// dial opens the link's outgoing socket, closing any socket left from an earlier attempt.
func (l *link) dial(to address, deadline time.Time) (stream, error) {
	c, err := dialWithin(l.p.life, to, time.Until(deadline))
	if err != nil {
		return nil, err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	reset(l.dialed)
	l.dialed = c.(stream)
	if l.aborted {
		reset(l.dialed)
	}
	return l.dialed, nil
}

// dialWithin dials an address with a timeout. For a loopback address, it asks the kernel at the timeout whether the connection is
// established, and if so keeps waiting. On a busy machine, a plain deadline could expire before the proxy notices the established
// connection.
func dialWithin(ctx context.Context, to address, timeout time.Duration) (net.Conn, error) {
	d := net.Dialer{KeepAlive: -1}
	if at, err := netip.ParseAddrPort(to.at); err != nil || !at.Addr().IsLoopback() {
		d.Deadline = time.Now().Add(timeout)
		return d.DialContext(ctx, to.network, to.at)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var timer *time.Timer
	d.Control = func(_, _ string, socket syscall.RawConn) error {
		if timer != nil { // net.Dialer retries after a TCP self-connect
			timer.Stop()
		}
		timer = time.AfterFunc(timeout, func() {
			_ = socket.Control(func(fd uintptr) {
				if _, err := syscall.Getpeername(int(fd)); err != nil {
					cancel(os.ErrDeadlineExceeded)
				}
			})
		})
		return nil
	}
	c, err := d.DialContext(ctx, to.network, to.at)
	if timer != nil {
		timer.Stop()
	}
	if err != nil && context.Cause(ctx) == os.ErrDeadlineExceeded {
		err = fmt.Errorf("dial %s %s: %w", to.network, to.at, os.ErrDeadlineExceeded)
	}
	return c, err
}

// reset closes c, which may be nil, so that its peer sees an error. A graceful close would make
// a truncated stream look complete.
func reset(c stream) {
	if tcp, ok := c.(*net.TCPConn); ok {
		_ = tcp.SetLinger(0)
	}
	if c != nil {
		_ = c.Close()
	}
}

// abort resets both sockets, which causes the link's goroutines to exit and release it.
func (l *link) abort() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.aborted = true
	l.p.parking.resume(&l.halves[0])
	l.p.parking.resume(&l.halves[1])
	// Close waits for the socket's reader, which may be blocked in a write to the other socket.
	if l.dialed != nil {
		_ = l.dialed.SetDeadline(l.began)
	}
	reset(l.accepted)
	reset(l.dialed)
}

// release closes the sockets and unregisters the link. It is called by the link's last goroutine.
func (l *link) release() {
	if l.limit != nil {
		l.limit.Add(-1)
	}
	if l.load != nil {
		l.load.Add(-1)
	}
	if l.established.Load() {
		l.counts.open.Add(-1)
	}
	l.verified()
	l.p.mu.Lock()
	delete(l.p.links, l)
	l.p.mu.Unlock()
	l.mu.Lock() // wait for any abort in progress
	defer l.mu.Unlock()
	_ = l.accepted.Close()
	if l.dialed != nil {
		_ = l.dialed.Close()
	}
}

// finish completes a link's setup. It reports err if it is non-nil and otherwise starts copying.
func (l *link) finish(err error) {
	if err != nil {
		if l.p.life.Err() == nil {
			l.p.traffic.fail(l.pair, err)
		}
		if tcp, ok := l.accepted.(*net.TCPConn); ok && l.pair.Side == Outbound {
			_ = tcp.SetLinger(0) // send a reset, so that the application sees an error
		}
		l.release()
		return
	}
	l.counts = l.p.traffic.of(l.pair)
	l.counts.opened(time.Since(l.began))
	if line := l.p.deps.Log.Check(zap.DebugLevel, "opened a connection"); line != nil {
		line.Write(append(l.pair.fields(), zap.Stringer("from", l.accepted.RemoteAddr()), zap.Stringer("to", l.dialed.RemoteAddr()))...)
	}
	l.directions.Store(2)
	l.wire.streaming = true
	l.halves[0].link, l.halves[0].from, l.halves[0].move = l, l.wire.stream, (*link).decrypt
	l.halves[1].link, l.halves[1].from, l.halves[1].move = l, l.plain, (*link).encrypt
	l.established.Store(true)
	l.halves[0].start()
	l.halves[1].start()
}

// end aborts an established link and reports why.
func (l *link) end(err error) {
	l.p.traffic.fail(l.pair, err)
	l.abort()
}

func keepAlive(c stream, idle, interval time.Duration, count int) {
	if tcp, ok := c.(*net.TCPConn); ok {
		_ = tcp.SetKeepAliveConfig(net.KeepAliveConfig{Enable: true, Idle: idle, Interval: interval, Count: count})
	}
}

// maxUnanswered is how long a peer may leave data unacknowledged. With a sweep every 5s, a
// vanished peer is noticed within 14s.
const maxUnanswered = 9 * time.Second

// vanished reports whether the peer has stopped acknowledging data; silence is the result of unansweredFor. The kernel's options do
// not suffice: keepalives cover only idle connections, and TCP_USER_TIMEOUT would also cut off a slow reader.
//
// Two inspections must agree. After a long idle period, a single inspection may see a packet whose acknowledgment is still in
// flight.
func (l *link) vanished(now time.Time, silence time.Duration) bool {
	switch waited := now.Sub(l.unanswered); {
	case silence == 0:
		l.unanswered = time.Time{}
	case silence < waited: // first unacknowledged data, or the peer has answered since l.unanswered
		l.unanswered = now
	default:
		return silence >= maxUnanswered && waited >= maxUnanswered/3
	}
	return false
}

// inspect enforces the timeouts on an established link.
func (l *link) inspect(now time.Time) {
	first := l.silentSince.IsZero()
	if first { // enable keepalives only now, so that short connections avoid the system calls
		keepAlive(l.plain, 30*time.Second, 10*time.Second, 3)
		keepAlive(l.wire.stream, 5*time.Second, 2*time.Second, 4)
	}
	if l.active.Swap(false) || first || l.directions.Load() == 2 {
		l.silentSince = now
	}
	switch {
	case l.orphaned && l.sidecar.removed.Load():
		l.end(refuse(reasonBroken, "the sidecar of %s was deregistered", l.sidecar.name))
	case l.vanished(now, unansweredFor(l.wire.stream)):
		l.end(refuse(reasonBroken, "the peer at %s has vanished: it has acknowledged nothing for %v", l.wire.RemoteAddr(), maxUnanswered))
	case now.Sub(l.silentSince) >= l.p.cfg.HalfClosed:
		l.end(refuse(reasonBroken, "one direction was closed, and the other has been silent for %v", l.p.cfg.HalfClosed))
	}
	l.orphaned = l.sidecar.removed.Load()
}
