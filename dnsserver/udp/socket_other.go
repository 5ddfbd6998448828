//go:build !linux || portable

package udp

import (
	"errors"
	"net"
	"net/netip"
	"sync/atomic"
	"syscall"
	"time"
)

// Socket is the portable fallback implementation, a thin wrapper around net.UDPConn.
type Socket struct {
	c      datagramConn
	unsent atomic.Uint64
}

// LocalAddr is empty: the system chooses the source address of replies.
type LocalAddr struct{}

// NewSocket returns a Socket for a bound connection.
func NewSocket(c *net.UDPConn, _ bool) (*Socket, error) { return &Socket{c: c}, nil }

// Write sends reply to the given address. The local address is ignored on this platform.
func (s *Socket) Write(reply []byte, _ *LocalAddr, to netip.AddrPort) error {
	_, _, err := s.c.WriteMsgUDPAddrPort(reply, nil, to)
	if err != nil {
		s.unsent.Add(1)
	}
	return err
}

// Unsent returns how many replies could not be sent.
func (s *Socket) Unsent() uint64 { return s.unsent.Load() }

// SetReadDeadline sets the time at which Read returns os.ErrDeadlineExceeded.
func (s *Socket) SetReadDeadline(t time.Time) error { return s.c.SetReadDeadline(t) }

func (s *Socket) Close() error { return s.c.Close() }

// Drops returns 0, because only Linux counts the dropped datagrams of a socket.
func (s *Socket) Drops() uint64 { return 0 }

// Batch reads one datagram at a time, which every system supports.
type Batch struct {
	s    *Socket
	buf  [Buffer]byte
	n    int // length of the datagram
	some int // number of datagrams: 0 or 1
	from netip.AddrPort
	at   time.Time // when the datagram was read
	out  int       // length of the reply; 0 means none
}

func NewBatch(s *Socket) *Batch { return &Batch{s: s} }

// Read waits for a datagram.
func (b *Batch) Read() (waited bool, err error) {
	b.some, b.out = 0, 0
	if b.n, b.from, err = b.s.c.ReadFromUDPAddrPort(b.buf[:]); err != nil {
		return true, err
	}
	b.some, b.at = 1, time.Now()
	return true, nil
}

func (b *Batch) Len() int { return b.some }

// Query returns the datagram.
func (b *Batch) Query(int) []byte { return b.buf[:b.n] }

// Buffer returns the datagram's whole buffer, into which the caller writes the reply.
func (b *Batch) Buffer(int) []byte { return b.buf[:] }

// From returns the sender of the datagram.
func (b *Batch) From(int) netip.AddrPort { return b.from }

// Arrival returns when the datagram was read. Its wait in the socket is not known on this platform.
func (b *Batch) Arrival(int) time.Time { return b.at }

// LocalAddr returns the zero LocalAddr, since destinations are not tracked on this platform.
func (b *Batch) LocalAddr(int) LocalAddr { return LocalAddr{} }

// Reply sets the reply to the first n bytes of the buffer.
func (b *Batch) Reply(_, n int) { b.out = n }

// Flush sends the reply.
func (b *Batch) Flush() {
	if b.out > 0 {
		_ = b.s.Write(b.buf[:b.out], nil, b.from) // an error is ignored: the client retries
	}
	b.out = 0
}

// FreeBind does nothing on this platform, so the machine must have the address.
func FreeBind(syscall.RawConn) error { return nil }

// ReusePort fails, because only Linux distributes datagrams among sockets.
func ReusePort(syscall.RawConn) error {
	return errors.New("dns_config.udp_sockets must be 1 on this system")
}
