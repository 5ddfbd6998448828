package dnsserver

import (
	"bufio"
	"bytes"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"consul.internal/dnsserver/observe"
	"consul.internal/internal/connlimit"
	"consul.internal/internal/sleep"
)

const (
	// maxTCPQuery is the maximum length of a query over TCP.
	// Even a query with a 255-byte name and every defined EDNS option is far shorter.
	// Only an update, or a query that carries a Kerberos ticket for a forwarded zone, may be longer.
	maxTCPQuery = 4096
	// maxPipelined is the maximum number of concurrent slow-path queries per connection.
	maxPipelined = 32
	// maxTCPWaiting limits how many TCP queries, across all connections, can give up their maxPipelined slot while they wait on the
	// network.
	maxTCPWaiting = 10_000
	// lengthLen is the size of the length prefix on TCP messages (RFC 1035, section 4.2.2).
	lengthLen = 2
	// maxAcceptPause is the maximum pause after a failed accept, for example when the process
	// has no free file descriptor.
	maxAcceptPause = time.Second
)

// serveTCP accepts connections until the server closes.
func (s *Server) serveTCP(l net.Listener) {
	failures := 0
	for {
		c, err := l.Accept()
		if err != nil {
			if errors.Is(err, net.ErrClosed) {
				return
			}
			failures++
			s.pause(sleep.Doubled(failures, readPause, maxAcceptPause))
			continue
		}
		failures = 0
		s.mu.Lock()
		s.conns[c] = struct{}{} // a connection that is accepted during Close still gets its answer
		s.mu.Unlock()
		s.queries.Go(func() { s.serveConn(c) })
	}
}

// tcpConn is a TCP or TLS connection with its queries in progress.
type tcpConn struct {
	s        *Server
	c        net.Conn
	limited  *connlimit.Conn // nil in tests
	from     client
	idle     time.Duration
	inFlight chan struct{} // semaphore limiting concurrent slow-path queries
	slow     sync.WaitGroup

	mu   sync.Mutex // guards the fields below and writes to c
	w    *bufio.Writer
	busy int // number of queries in progress
}

// serveConn answers the queries on one connection. Fast-path replies to queries that arrived
// together are sent in a single write. Each slow-path query runs in its own goroutine so that
// it does not delay later queries (RFC 7766, section 7).
func (s *Server) serveConn(c net.Conn) {
	t := &tcpConn{
		s: s, c: c, limited: connlimit.ConnOf(c), idle: s.live.Load().cfg.Limits.TCPIdle, inFlight: make(chan struct{}, maxPipelined),
		w: bufio.NewWriterSize(c, maxTCPQuery), from: client{tcp: true, protocol: observe.TCP},
	}
	defer func() {
		t.slow.Wait()
		_ = t.flush()
		s.mu.Lock()
		delete(s.conns, c)
		s.mu.Unlock()
		_ = c.Close() // all replies have been flushed
	}()
	if _, t.from.encrypted = c.(*tls.Conn); t.from.encrypted {
		t.from.protocol = observe.TLS
	}
	if a, ok := c.RemoteAddr().(*net.TCPAddr); ok {
		t.from.addr, t.from.port = a.AddrPort().Addr().Unmap(), uint16(a.Port)
		t.from.program = s.machine.hasTCP(c, t.from.addr)
	}
	r := bufio.NewReaderSize(c, maxTCPQuery+lengthLen)
	buffer := make([]byte, maxTCPQuery)
	pending := false // replies have not been flushed yet
	for s.arm(c, t.idle) {
		var length [lengthLen]byte
		if _, err := io.ReadFull(r, length[:]); err != nil {
			return
		}
		n := int(binary.BigEndian.Uint16(length[:]))
		query := buffer
		if n > maxTCPQuery && (s.beginsUpdate(r) || s.forwardsZones(t.from)) {
			query = make([]byte, n)
		}
		if n < headerLen || n > len(query) {
			return // not a DNS query; the rest of the stream cannot be parsed
		}
		if _, err := io.ReadFull(r, query[:n]); err != nil {
			return
		}
		s.count.tcp.Add(1)
		if !pending {
			t.begin()
		}
		if !t.answerFast(query[:n]) {
			t.answerSlow(query[:n])
		}
		if pending = hasQuery(r); pending {
			continue
		}
		if t.flush() != nil {
			return
		}
		t.end()
	}
}

// answerFast answers a query on the fast path. It reports false if the slow path must answer.
func (t *tcpConn) answerFast(query []byte) bool {
	out := t.s.largeBufs.Get().(*[]byte)
	defer t.s.largeBufs.Put(out)
	resp := t.s.observe(t.s.answerFast, false, query, *out, t.from)
	if len(resp) > 0 {
		t.write(resp)
	}
	return resp != nil
}

// answerSlow answers a query on the slow path, in a new goroutine. It blocks while maxPipelined
// queries are in progress.
func (t *tcpConn) answerSlow(query []byte) {
	select {
	case t.inFlight <- struct{}{}:
	default:
		_ = t.flush() // the next flush returns the error again
		t.inFlight <- struct{}{}
	}
	t.begin()
	query = bytes.Clone(query)
	t.slow.Go(func() {
		var waits atomic.Bool
		slot, from := t.inFlight, t.from
		from.onWait = func() {
			if waits.Swap(true) {
				return
			}
			select {
			case t.s.tcpWaiting <- struct{}{}:
				<-slot
				slot = t.s.tcpWaiting
			default:
			}
		}
		defer func() {
			<-slot
			t.end()
		}()
		if done, err := t.s.serveTransfer(transferConn{t.c, t}, query, t.from); err != nil {
			_ = t.c.Close() // the connection is unusable
			return
		} else if done {
			return
		}
		out := t.s.bufs.Get().(*[]byte)
		defer t.s.bufs.Put(out)
		if resp := t.s.observe(t.s.answerSlow, true, query, *out, from); resp != nil {
			t.write(resp)
			_ = t.flush() // serveConn notices a broken connection
		}
	})
}

// begin marks the connection busy, so that the connection limiter does not evict it before the
// matching call to end.
func (t *tcpConn) begin() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.busy++
	if t.busy == 1 {
		t.limited.Busy()
	}
}

func (t *tcpConn) end() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.busy--
	if t.busy == 0 {
		t.limited.Idle()
	}
}

// write buffers a reply until the next flush, which returns any error.
func (t *tcpConn) write(resp []byte) {
	t.mu.Lock()
	defer t.mu.Unlock()
	_ = t.c.SetWriteDeadline(time.Now().Add(t.idle)) // if it fails, so does the write
	var length [lengthLen]byte
	binary.BigEndian.PutUint16(length[:], uint16(len(resp)))
	_, _ = t.w.Write(length[:])
	_, _ = t.w.Write(resp)
}

func (t *tcpConn) flush() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.w.Flush()
}

// transferConn lets a zone transfer share a tcpConn. Each Write sends one whole message, so
// replies to other queries are interleaved only at message boundaries.
type transferConn struct {
	net.Conn
	t *tcpConn
}

func (w transferConn) Write(message []byte) (int, error) {
	w.t.mu.Lock()
	defer w.t.mu.Unlock()
	if err := w.t.w.Flush(); err != nil {
		return 0, err
	}
	return w.Conn.Write(message)
}

// arm sets the deadline for the next query.
func (s *Server) arm(c net.Conn, idle time.Duration) bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if s.closing {
		return s.extend(c)
	}
	return c.SetReadDeadline(time.Now().Add(idle)) == nil
}

// hasQuery reports whether the buffer contains another complete query.
func hasQuery(r *bufio.Reader) bool {
	if r.Buffered() < lengthLen {
		return false
	}
	length, err := r.Peek(lengthLen)
	return err == nil && r.Buffered() >= lengthLen+int(binary.BigEndian.Uint16(length))
}
