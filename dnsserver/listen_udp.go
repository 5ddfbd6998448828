package dnsserver

import (
	"bytes"
	"errors"
	"net"
	"net/netip"
	"os"
	"sync/atomic"
	"time"

	"consul.internal/dnsserver/observe"
	"consul.internal/dnsserver/udp"
)

const (
	// udpBuffer is the size of the pooled reply buffers. Larger replies are allocated
	// separately.
	udpBuffer = udp.Buffer
	// udpReadBuffer is the size of a socket's receive buffer. It has room for about 5,000 small
	// queries that arrive while the CPU is busy.
	udpReadBuffer = 4 << 20
	// udpWriteBuffer is the size of its send buffer. While a router or client answers no ARP, Linux keeps as many replies for it as
	// the default buffer holds (unres_qlen_bytes), and no other client would get one.
	udpWriteBuffer = udpReadBuffer
	// readPause is the delay after an unexpected socket error, so that a persistent error does not
	// cause a busy loop.
	readPause = 5 * time.Millisecond
	// yieldAfter is how long a busy socket is read before other goroutines get the CPU.
	yieldAfter = 5 * time.Millisecond
)

// serveUDP answers queries on c until the server closes, then drains the socket. Queries that
// the fast path cannot answer are queued for the slow path.
func (s *Server) serveUDP(c *udp.Socket) {
	r := newReader(s, c)
	quiet := false // no query since the deadline was extended
	for {
		err := r.read()
		switch {
		case err == nil:
			quiet = false
		case errors.Is(err, net.ErrClosed), errors.Is(err, os.ErrDeadlineExceeded) && (quiet || !s.linger(c)):
			return // Close sets the deadline
		case errors.Is(err, os.ErrDeadlineExceeded):
			quiet = true
		default:
			s.pause(readPause)
		}
	}
}

// replyWriter sends slow-path replies. *udp.Socket implements it.
type replyWriter interface {
	Write(reply []byte, from *udp.LocalAddr, to netip.AddrPort) error
}

// udpQuery is a query for the slow path.
type udpQuery struct {
	c       replyWriter
	from    netip.AddrPort
	local   udp.LocalAddr
	query   []byte
	arrival time.Time
}

// enqueueUDP queues a query for the slow path.
func (s *Server) enqueueUDP(c replyWriter, from netip.AddrPort, local udp.LocalAddr, query []byte, arrival time.Time) {
	w := udpQuery{c, from, local, bytes.Clone(query), arrival} // thousands may wait, so a pooled buffer is too large
	run, dropped := s.queue.Add(w, from.Addr(), len(query))
	if dropped > 0 {
		s.count.dropped.Add(uint64(dropped))
	}
	if run {
		s.startWorker(w)
	}
}

// startWorker starts a goroutine that answers w, and then other queries of the queue.
func (s *Server) startWorker(w udpQuery) {
	s.queries.Go(func() {
		for ok := true; ok; w, ok = s.queue.Next() {
			s.answerUDP(&w)
		}
	})
}

func (s *Server) answerUDP(w *udpQuery) {
	release := s.queue.Acquire()
	defer release()
	if bytes.Equal(w.query, s.probe.query) {
		_ = w.c.Write(s.probe.query, &w.local, w.from) // Alive reports a failure
		return
	}
	// A query that blocks on the network gives up its worker slot, so that it does not delay queries that are answered from memory.
	var waits atomic.Bool
	left := false
	onWait := func() {
		if waits.Swap(true) {
			return
		}
		release()
		var next udpQuery
		var run bool
		if left, next, run = s.queue.Leave(); run {
			s.startWorker(next)
		}
	}
	out := s.bufs.Get().(*[]byte)
	from := client{addr: w.from.Addr().Unmap(), port: w.from.Port(), arrival: w.arrival, onWait: onWait}
	// Only the wait so far makes a query late. From here on it may wait for a recursor or a server, which is not an overload.
	late := time.Since(w.arrival) > observe.LateAfter
	from.program = s.machine.hasUDP(w.c, from.addr)
	if resp := s.observe(s.respond, true, w.query, *out, from); len(resp) > 0 {
		if late {
			s.count.late.Add(1)
		}
		// A write error is ignored: the client retries.
		_ = w.c.Write(resp, &w.local, w.from)
	}
	if left {
		s.queue.Return()
	}
	s.bufs.Put(out)
}

// pause sleeps for d or until the server is closed.
func (s *Server) pause(d time.Duration) {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
	case <-s.ctx.Done():
	}
}
