package memnet

import (
	"io"
	"net"
	"net/netip"
	"os"
	"slices"
	"syscall"
	"time"
)

const (
	// window is how many unread bytes a stream holds, sender's and receiver's buffers
	// together; small enough for a test to fill.
	window = 256 << 10
	// mss is the TCP maximum segment size on Ethernet, and the unit of loss for a stream.
	mss = 1448
)

// ending describes how a writer closed its direction of a stream.
type ending uint8

const (
	open  ending = iota
	fin          // closed for writing
	gone         // closed for writing and reading
	reset        // forcibly reset
)

// segment is a chunk of stream data in flight, or an end-of-stream marker.
type segment struct {
	data []byte
	end  ending
	sent time.Time
	at   time.Time // arrival time; zero while stalled or waiting for a Line
	// These are set when the segment leaves the sender.
	latency time.Duration
	repair  repair
}

// pipe is one direction of a stream. Everything in it is guarded by Net.mu.
type pipe struct {
	link  pair
	dial  portPath // who dialed the stream, and which port
	queue []segment
	size  int       // bytes in queue
	last  time.Time // arrival time of the latest segment, to preserve order
	retry time.Time // after a cut, nothing leaves the sender before this retransmission
	deaf  bool      // the reader has closed, so further data is discarded
	lost  bool      // see Net.Strand
	// repaired is when the last lost segment is sent successfully.
	repaired time.Time
	// moved is shared by both directions of the stream, because a blocked writer waits both for
	// space in this pipe and for a close on the reverse pipe.
	moved *signal
}

// ended reports whether an ending at least as severe as kind is in flight or has arrived.
func (p *pipe) ended(kind ending) bool {
	return len(p.queue) > 0 && p.queue[len(p.queue)-1].end >= kind
}

// send queues s on p and schedules its arrival.
func (n *Net) send(p *pipe, s segment) {
	if p.deaf {
		return
	}
	now := time.Now()
	s.sent = now
	line := n.rule(p.link).Line
	if line == nil && !n.held(p) {
		n.transmit(p, &s, now)
	}
	p.queue = append(p.queue, s)
	if line != nil {
		n.offer(line, p)
	}
	p.size += len(s.data)
	count := &n.link(p.link).count
	count.Segments++
	count.StreamBytes += int64(len(s.data))
	p.moved.wake()
}

// arrival delays an arrival time as needed so that a segment cannot overtake the previous one.
func (p *pipe) arrival(at time.Time) time.Time {
	if at.Before(p.last) {
		at = p.last
	}
	p.last = at
	return at
}

// release resumes stalled segments after a cut heals, starting at the sender's next
// retransmission.
func (n *Net) release(p *pipe, now time.Time) {
	if line := n.rule(p.link).Line; line != nil {
		if s := p.unsent(); s != nil && !slices.Contains(line.waiting, p) {
			p.retry = nextRetry(s.sent, now)
			n.offer(line, p)
		}
		return
	}
	var beat time.Time
	for i := range p.queue {
		s := &p.queue[i]
		if !s.at.IsZero() {
			continue
		}
		if beat.IsZero() {
			beat = nextRetry(s.sent, now)
			p.retry = beat
		}
		n.transmit(p, s, beat)
	}
	if !beat.IsZero() {
		p.moved.wake()
	}
}

// sever resets p. Data that has already arrived can still be read.
func (n *Net) sever(p *pipe, now time.Time) {
	kept := 0
	for kept < len(p.queue) && arrived(p.queue[kept].at, now) && p.queue[kept].end == open {
		kept++
	}
	for _, s := range p.queue[kept:] {
		p.size -= len(s.data)
	}
	s := segment{end: reset, sent: now}
	if !n.held(p) {
		s.at = now
	}
	p.queue, p.last = append(p.queue[:kept], s), now
	p.moved.wake()
}

// conn is one end of a stream.
type conn struct {
	net           *Net
	in, out       *pipe
	local, remote netip.AddrPort

	// guarded by net.mu
	closed            bool
	readDone          bool
	wroteEnd          bool
	resets            bool // see SetLinger
	readBy, writtenBy time.Time
}

var _ net.Conn = (*conn)(nil)

func (n *Net) connect(path pair, from, to netip.AddrPort) (mine, theirs *conn) {
	moved := &signal{}
	dial := portPath{path, to.Port()}
	there, back := &pipe{link: path, dial: dial, moved: moved}, &pipe{link: path.back(), dial: dial, moved: moved}
	n.pipes[there], n.pipes[back] = struct{}{}, struct{}{}
	mine = &conn{net: n, in: back, out: there, local: from, remote: to}
	theirs = &conn{net: n, in: there, out: back, local: to, remote: from}
	return mine, theirs
}

func (c *conn) fault(op string, err error) error {
	return &net.OpError{Op: op, Net: "tcp", Source: c.LocalAddr(), Addr: c.RemoteAddr(), Err: err}
}

// Read blocks until data arrives, the stream ends, or the read deadline passes.
func (c *conn) Read(b []byte) (int, error) {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	for {
		now := time.Now()
		switch {
		case c.closed:
			return 0, c.fault("read", net.ErrClosed)
		case passed(c.readBy, now):
			return 0, c.fault("read", os.ErrDeadlineExceeded)
		case c.readDone:
			return 0, io.EOF
		case len(b) == 0:
			return 0, nil
		}
		var next time.Time
		if len(c.in.queue) > 0 {
			next = c.in.queue[0].at
		}
		if arrived(next, now) {
			if n := c.in.take(b, now); n > 0 {
				return n, nil
			}
			if c.in.queue[0].end == reset {
				return 0, c.fault("read", syscall.ECONNRESET)
			}
			return 0, io.EOF
		}
		await(&c.net.mu, c.in.moved, nil, c.readBy, next)
	}
}

// take moves data that has arrived into b and returns the number of bytes moved.
func (p *pipe) take(b []byte, now time.Time) int {
	n := 0
	for n < len(b) && len(p.queue) > 0 {
		s := &p.queue[0]
		if s.end != open || !arrived(s.at, now) {
			break
		}
		k := copy(b[n:], s.data)
		n += k
		if s.data = s.data[k:]; len(s.data) == 0 {
			*s = segment{}
			p.queue = p.queue[1:]
		}
	}
	if n > 0 {
		p.size -= n
		p.moved.wake()
	}
	return n
}

// Write sends b, blocking while the window is full.
func (c *conn) Write(b []byte) (int, error) {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	done := 0
	for {
		now := time.Now()
		// The final segment of the other end, if it no longer reads.
		var lastWord segment
		if c.in.ended(gone) {
			lastWord = c.in.queue[len(c.in.queue)-1]
		}
		switch {
		case c.closed:
			return done, c.fault("write", net.ErrClosed)
		case passed(c.writtenBy, now):
			return done, c.fault("write", os.ErrDeadlineExceeded)
		case c.wroteEnd, lastWord.end == gone && arrived(lastWord.at, now):
			return done, c.fault("write", syscall.EPIPE)
		case lastWord.end == reset && arrived(lastWord.at, now):
			return done, c.fault("write", syscall.ECONNRESET)
		case done == len(b):
			return done, nil
		}
		if room := window - c.out.size; room > 0 {
			k := min(room, len(b)-done)
			if rule := c.net.rule(c.out.link); rule.Loss > 0 || rule.Line != nil {
				k = min(k, mss)
			}
			c.net.record("tcp", c.local, c.remote, b[done:done+k])
			c.net.send(c.out, segment{data: append([]byte(nil), b[done:done+k]...)})
			if done += k; done == len(b) {
				return done, nil
			}
			continue
		}
		await(&c.net.mu, c.out.moved, nil, c.writtenBy, lastWord.at)
	}
}

// CloseWrite shuts down the writing side of the stream.
func (c *conn) CloseWrite() error {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	if c.closed {
		return c.fault("close", net.ErrClosed)
	}
	if !c.wroteEnd {
		c.wroteEnd = true
		c.net.send(c.out, segment{end: fin})
		c.out.moved.wake() // wake blocked writers even if send discarded the segment
	}
	return nil
}

// CloseRead shuts down the reading side of the stream.
func (c *conn) CloseRead() error {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	if c.closed {
		return c.fault("close", net.ErrClosed)
	}
	c.readDone = true
	c.in.moved.wake()
	return nil
}

// Close closes both directions. Data already written is still delivered.
func (c *conn) Close() error {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	if c.closed {
		return c.fault("close", net.ErrClosed)
	}
	c.closeLocked()
	return nil
}

// SetLinger with 0 makes Close discard the data that a cut is holding up, and reset the stream. Data for a frozen host is still
// delivered, because its kernel has taken it.
func (c *conn) SetLinger(seconds int) error {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	c.resets = seconds == 0
	return nil
}

func (c *conn) closeLocked() {
	if c.closed {
		return
	}
	c.closed = true
	unsent := c.out.lost || c.net.stalled(c.out.link) || c.net.ports[c.out.dial] == dropAll || time.Now().Before(c.out.retry)
	if c.resets && unsent {
		c.net.sever(c.out, time.Now())
	} else {
		c.net.send(c.out, segment{end: gone})
	}
	c.in.deaf = true
	c.in.queue, c.in.size = nil, 0
	delete(c.net.pipes, c.in)
	c.in.moved.wake()
}

func (c *conn) LocalAddr() net.Addr  { return net.TCPAddrFromAddrPort(c.local) }
func (c *conn) RemoteAddr() net.Addr { return net.TCPAddrFromAddrPort(c.remote) }

func (c *conn) SetDeadline(t time.Time) error     { return c.setDeadline(&c.readBy, &c.writtenBy, t) }
func (c *conn) SetReadDeadline(t time.Time) error { return c.setDeadline(&c.readBy, &c.readBy, t) }
func (c *conn) SetWriteDeadline(t time.Time) error {
	return c.setDeadline(&c.writtenBy, &c.writtenBy, t)
}

func (c *conn) setDeadline(one, other *time.Time, t time.Time) error {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	if c.closed {
		return c.fault("set", net.ErrClosed)
	}
	*one, *other = t, t
	c.in.moved.wake()
	return nil
}

// listener is a simulated TCP listener.
type listener struct {
	host *Host
	at   netip.AddrPort

	// guarded by the net's lock
	backlog []*conn
	ready   signal
	closed  bool
}

// Accept waits for the next stream.
func (l *listener) Accept() (net.Conn, error) {
	mu := &l.host.net.mu
	mu.Lock()
	defer mu.Unlock()
	for {
		if l.closed {
			return nil, &net.OpError{Op: "accept", Net: "tcp", Addr: l.Addr(), Err: net.ErrClosed}
		}
		if len(l.backlog) > 0 {
			c := l.backlog[0]
			l.backlog = l.backlog[1:]
			return c, nil
		}
		await(mu, &l.ready, nil)
	}
}

// Close closes the listener and the streams that were not accepted.
func (l *listener) Close() error {
	l.host.net.mu.Lock()
	defer l.host.net.mu.Unlock()
	if l.closed {
		return &net.OpError{Op: "close", Net: "tcp", Addr: l.Addr(), Err: net.ErrClosed}
	}
	l.closeLocked()
	return nil
}

func (l *listener) closeLocked() {
	l.closed = true
	delete(l.host.listeners, l.at)
	for _, c := range l.backlog {
		c.closeLocked()
	}
	l.backlog = nil
	l.ready.wake()
}

func (l *listener) Addr() net.Addr { return net.TCPAddrFromAddrPort(l.at) }
