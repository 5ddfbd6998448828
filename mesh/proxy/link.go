package proxy

import (
	"container/list"
	"crypto/tls"
	"fmt"
	"net"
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

// link is one connection through the proxy, from its accept to its end.
type link struct {
	p         *Proxy
	accepted  stream
	began     time.Time
	handshake *list.Element // in Proxy.handshakes; guarded by Proxy.mu
	limit     *atomic.Int64 // the count of a limit that includes it; optional

	// These are set before established.
	pair    Pair
	counts  *counts
	sidecar *sidecar
	plain   stream // to the program
	wire    *wire  // to the peer
	tls     *tls.Conn
	halves  [2]direction
	toPlain sender

	established atomic.Bool
	directions  atomic.Int32 // that have not ended
	active      atomic.Bool  // data has passed since the last inspect
	plainFailed atomic.Bool  // a write has taken the reset of plain, whose reader then sees a regular end

	// Only inspect uses these.
	silentSince time.Time
	orphaned    bool

	mu      sync.Mutex
	dialed  stream // the other socket; nil before there is one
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

// maxHandshakes limits the connections of unknown peers, each of which takes some 30 KB.
const maxHandshakes = 4096

// unverified counts the link among the connections of unknown peers. If they are too many, the
// oldest one is closed: silent peers must not keep others out.
func (l *link) unverified() {
	p := l.p
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.handshakes.Len() >= max(1, min(maxHandshakes, p.cfg.MaxConnections/2)) {
		p.handshakes.Remove(p.handshakes.Front()).(*link).abort()
	}
	l.handshake = p.handshakes.PushBack(l)
}

// verified removes the link from the connections of unknown peers.
func (l *link) verified() {
	l.p.mu.Lock()
	defer l.p.mu.Unlock()
	if l.handshake != nil {
		l.p.handshakes.Remove(l.handshake)
		l.handshake = nil
	}
}

// admit adds the link to a count, and reports whether that stays within most; 0 is no limit.
func (l *link) admit(count *atomic.Int64, most int) bool {
	l.limit = count
	return count.Add(1) <= int64(most) || most <= 0
}

// dial opens the other socket of the link, and closes that of an earlier attempt.
func (l *link) dial(to address, deadline time.Time) (stream, error) {
	d := net.Dialer{Deadline: deadline, KeepAlive: -1}
	c, err := d.DialContext(l.p.life, to.network, to.at)
	if err != nil {
		return nil, err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	reset(l.dialed)
	if l.dialed = c.(stream); l.aborted {
		reset(l.dialed)
	}
	return l.dialed, nil
}

// reset closes a connection, which may be nil, so that its peer sees an error. A normal end
// would make a truncated stream look complete.
func reset(c stream) {
	if tcp, ok := c.(*net.TCPConn); ok {
		_ = tcp.SetLinger(0)
	}
	if c != nil {
		_ = c.Close()
	}
}

// abort resets both sockets. The goroutines of the link then release it.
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

// release closes the sockets and forgets the link. The last goroutine of the link calls it.
func (l *link) release() {
	if l.limit != nil {
		l.limit.Add(-1)
	}
	if l.established.Load() {
		l.counts.open.Add(-1)
	}
	l.verified()
	l.p.mu.Lock()
	delete(l.p.links, l)
	l.p.mu.Unlock()
	l.mu.Lock() // after a running abort
	defer l.mu.Unlock()
	_ = l.accepted.Close()
	if l.dialed != nil {
		_ = l.dialed.Close()
	}
}

// finish ends the setup of a link: it reports err, or starts to carry data.
func (l *link) finish(err error) {
	if err != nil {
		if l.p.life.Err() == nil {
			l.p.traffic.fail(l.pair, err)
		}
		if tcp, ok := l.accepted.(*net.TCPConn); ok && l.pair.Side == Outbound {
			_ = tcp.SetLinger(0) // the program sees an error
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

// inspect applies the time limits to an established link.
func (l *link) inspect(now time.Time) {
	first := l.silentSince.IsZero()
	if first { // short connections save these system calls
		for _, c := range []stream{l.plain, l.wire.stream} {
			if tcp, ok := c.(*net.TCPConn); ok {
				_ = tcp.SetKeepAliveConfig(net.KeepAliveConfig{Enable: true, Idle: 30 * time.Second, Interval: 10 * time.Second, Count: 3})
			}
		}
	}
	if l.active.Swap(false) || first || l.directions.Load() == 2 {
		l.silentSince = now
	}
	switch {
	case l.orphaned:
		l.end(refuse(reasonBroken, "the sidecar of %s was deregistered", l.sidecar.name))
	case now.Sub(l.silentSince) >= l.p.cfg.HalfClosed:
		l.end(refuse(reasonBroken, "one direction was closed, and the other has been silent for %v", l.p.cfg.HalfClosed))
	}
	l.orphaned = l.sidecar.removed.Load()
}
