//go:build linux

package main

import (
	"encoding/binary"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"golang.org/x/net/dns/dnsmessage"
	"golang.org/x/sys/unix"
)

// lateLimit is the time within which every answer must come (G1).
const lateLimit = 100 * time.Millisecond

// A streamID names one of the prober's streams of queries.
type streamID int

const (
	atNSD    streamID = iota // known names over UDP
	atServer                 // the same
	atClient                 // the same
	overTCP                  // known names over TCP at the server
	first                    // names that the server has not been asked for
	prepared                 // a prepared query at the server
	streamCount
)

// rate returns the queries a second.
func (id streamID) rate() float64 {
	if id >= overTCP {
		return 50
	}
	return 2000
}

// A tally is the result of a stream. The times cover only the queries that were answered.
type tally struct {
	Sent, Lost, Wrong, ServFail, Late, Stale int
	Paused                                   int // answers that were late only because a core had paused; Late does not count them
	P99, Max                                 time.Duration
}

// A stream asks one server at a fixed rate, whatever comes back.
type stream struct {
	id    streamID
	order *probeOrder
	udp   int      // a blocking socket outside Go's poller, so that replies wake nobody
	tcp   net.Conn // in place of udp

	mu      sync.Mutex
	pending map[uint16]query
	times   []time.Duration
	late    []span
	tally   tally
}

type query struct {
	service int
	sent    time.Time
}

func openStream(id streamID, order *probeOrder) (s *stream, err error) {
	s = &stream{id: id, order: order, pending: map[uint16]query{}}
	if id == overTCP {
		s.tcp, err = net.Dial("tcp", order.Servers[id].String())
	} else {
		s.udp, err = dialStamped(order.Servers[id])
	}
	return s, err
}

// dialStamped opens a UDP socket whose replies carry the time of their arrival. The prober's own wait for a core then does not count.
func dialStamped(server netip.AddrPort) (int, error) {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM, 0)
	if err != nil {
		return 0, err
	}
	if err := unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_TIMESTAMPNS, 1); err != nil {
		return 0, err
	}
	if err := unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, 32<<20); err != nil {
		return 0, err
	}
	return fd, unix.Connect(fd, &unix.SockaddrInet4{Addr: server.Addr().As4(), Port: int(server.Port())})
}

// question returns the name of the nth query, and the service whose addresses answer it.
func (s *stream) question(n int) (name string, service int) {
	switch s.id {
	case prepared:
		return "q.query.consul", queriedService
	case first:
		const unknown = services - knownNames
		n += s.order.FirstQueries
		service = knownNames + n%unknown
		form := []string{"", ".dc1", ".dc1.dc"}[n/unknown%3] // Other spellings follow when the services are used up.
		return fmt.Sprintf("%s.service%s.consul", serviceName(service), form), service
	}
	service = rand.IntN(knownNames)
	return knownName(service), service
}

// sendDue sends the queries that are due after the elapsed time. A query that cannot be sent counts as lost.
func (s *stream) sendDue(elapsed time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for due := int(elapsed.Seconds() * s.id.rate()); s.tally.Sent < due; s.tally.Sent++ {
		id := uint16(s.tally.Sent)
		name, service := s.question(s.tally.Sent)
		packet := packQuery(id, name)
		s.pending[id] = query{service, time.Now()}
		if s.tcp != nil {
			_, _ = s.tcp.Write(append([]byte{0, byte(len(packet))}, packet...))
		} else {
			_, _ = unix.Write(s.udp, packet)
		}
	}
}

// readUDP notes the replies that wait in the socket.
func (s *stream) readUDP() {
	reply, control := make([]byte, 1500), make([]byte, 64)
	for {
		n, controlSize, _, _, err := unix.Recvmsg(s.udp, reply, control, unix.MSG_DONTWAIT)
		if err != nil {
			return
		}
		arrived := time.Now()
		var stamp unix.Timespec
		if controlSize > unix.CmsgLen(0) {
			if _, err := binary.Decode(control[unix.CmsgLen(0):controlSize], binary.NativeEndian, &stamp); err == nil {
				arrived = time.Unix(stamp.Unix())
			}
		}
		s.note(reply[:n], arrived)
	}
}

// readTCP notes replies until the connection ends.
func (s *stream) readTCP() {
	for {
		var size uint16
		if binary.Read(s.tcp, binary.BigEndian, &size) != nil {
			return
		}
		reply := make([]byte, size)
		if _, err := io.ReadFull(s.tcp, reply); err != nil {
			return
		}
		s.note(reply, time.Now())
	}
}

func (s *stream) note(reply []byte, arrived time.Time) {
	a, err := parseAnswer(reply)
	s.mu.Lock()
	defer s.mu.Unlock()
	q, asked := s.pending[a.id]
	if err != nil || !asked {
		s.tally.Wrong++
		return
	}
	delete(s.pending, a.id)
	took := arrived.Sub(q.sent)
	s.times = append(s.times, took)
	if took > lateLimit {
		s.late = append(s.late, span{q.sent, arrived})
	}
	if a.stale {
		s.tally.Stale++
	}
	// G1 allows SERVFAIL for what an agent must look up first.
	mayFail := s.id == first || s.id == prepared
	switch {
	case mayFail && a.code == dnsmessage.RCodeServerFailure:
		s.tally.ServFail++
	case !a.isRight(q.service, s.order.MayLack):
		s.tally.Wrong++
	}
}

// result returns the tally. The queries that are still unanswered count as lost.
func (s *stream) result(pauses []span) tally {
	s.mu.Lock()
	defer s.mu.Unlock()
	t := s.tally
	t.Lost = t.Sent - len(s.times)
	for _, wait := range s.late {
		if wait.outlasts(lateLimit, pauses) {
			t.Late++
		} else {
			t.Paused++
		}
	}
	t.P99, t.Max = percentiles(s.times)
	return t
}

// percentiles sorts the times, and returns their 99th percentile and their maximum.
func percentiles(times []time.Duration) (p99, longest time.Duration) {
	if len(times) == 0 {
		return 0, 0
	}
	slices.Sort(times)
	return times[len(times)*99/100], times[len(times)-1]
}
