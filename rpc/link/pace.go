package link

import (
	"crypto/tls"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/libp2p/go-yamux/v5"
)

// yamux sends the frames of all streams through one long FIFO queue, so a heartbeat could wait behind the whole window of a large
// transfer. Large writes are therefore split into pieces, and a piece is queued only while the queue is short.
const (
	// smallWrite is the size up to which a write does not wait for the queue to drain.
	smallWrite = 2 << 10
	// piece is how much of a large write is queued at once. It takes 65 ms at 1 Mbit/s.
	piece = 8 << 10
	// frameHeader is the size of the header with which yamux begins each write to the connection.
	frameHeader = 12
	// recordOverhead is what TLS 1.3 adds to each write.
	recordOverhead = 22
)

// meter wraps the connection below yamux. It records when data last arrived, and how much stream data is still queued.
type meter struct {
	net.Conn
	opened         time.Time
	heard          atomic.Int64 // nanoseconds from opened to the last read
	sent, received atomic.Uint64
	gossip         atomic.Uint64 // the bytes of sent and received that belong to gossip streams

	mu      sync.Mutex
	backlog int           // bytes that streams have written, and that are not yet passed to the connection
	drained chan struct{} // closed when the backlog shrinks; nil while nobody waits
}

func newMeter(c net.Conn) *meter { return &meter{Conn: c, opened: time.Now()} }

// quiet returns the time since the last data has arrived.
func (m *meter) quiet() time.Duration { return time.Since(m.opened) - time.Duration(m.heard.Load()) }

func (m *meter) Read(p []byte) (int, error) {
	n, err := m.Conn.Read(p)
	if n > 0 {
		m.heard.Store(int64(time.Since(m.opened)))
		m.received.Add(uint64(n + recordOverhead))
	}
	return n, err
}

func (m *meter) Write(p []byte) (int, error) {
	n, err := m.Conn.Write(p)
	m.sent.Add(uint64(n + recordOverhead))
	m.queue(frameHeader - len(p))
	return n, err
}

// Close skips the TLS close_notify alert, which would block on a stalled connection.
func (m *meter) Close() error {
	if t, ok := m.Conn.(*tls.Conn); ok {
		return t.NetConn().Close()
	}
	return m.Conn.Close()
}

func (m *meter) queue(n int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.backlog += n; m.backlog < piece && m.drained != nil {
		close(m.drained)
		m.drained = nil
	}
}

// full returns nil if a piece may be queued now. Otherwise it returns a channel that is closed when the backlog has drained.
func (m *meter) full() <-chan struct{} {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.backlog < piece {
		return nil
	}
	if m.drained == nil {
		m.drained = make(chan struct{})
	}
	return m.drained
}

type stream struct {
	*yamux.Stream
	link   *Link
	gossip atomic.Bool
}

// streamOverhead estimates the bytes of a stream that stream.count misses: four frames to open and close the stream, its first byte
// and its header.
const streamOverhead = 6*(frameHeader+recordOverhead) + 64

// CountAsGossip adds the traffic of c to condition.Link.Gossip, if c is a stream of a link or wraps one.
func CountAsGossip(c net.Conn) {
	switch c := c.(type) {
	case *stream:
		c.gossip.Store(true)
		c.link.conn.gossip.Add(streamOverhead)
	case interface{ Unwrap() net.Conn }:
		CountAsGossip(c.Unwrap())
	}
}

// count adds a frame of n bytes to the link's gossip traffic, if s is a gossip stream.
func (s *stream) count(n int) {
	if n > 0 && s.gossip.Load() {
		s.link.conn.gossip.Add(uint64(n + frameHeader + recordOverhead))
	}
}

func (s *stream) Read(p []byte) (int, error) {
	n, err := s.Stream.Read(p)
	s.count(n)
	return n, err
}

// Write sends a large p in pieces, and waits for the link's backlog to drain before each piece. The wait is bounded, because a link
// that cannot write is closed.
func (s *stream) Write(p []byte) (written int, err error) {
	for written < len(p) && err == nil {
		if len(p) > smallWrite {
			if drained := s.link.conn.full(); drained != nil {
				select {
				case <-drained:
				case <-s.link.session.CloseChan():
				}
			}
		}
		var n int
		n, err = s.Stream.Write(p[written:min(written+piece, len(p))])
		s.link.conn.queue(n)
		s.count(n)
		written += n
	}
	return written, err
}
