//go:build !portable

package udp

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Socket is a UDP socket. Its methods are safe for concurrent use, but only one goroutine at a
// time may access it through a Batch.
type Socket struct {
	// c and raw are set only if the socket uses the runtime's network poller. Adapt sets only c.
	c   datagramConn
	raw syscall.RawConn

	fd       int
	wake     int // eventfd that wakes a waiting Read
	v6       bool
	wildcard bool // bound to all addresses

	fdMu     sync.RWMutex // read-locked while the descriptors are in use
	closed   atomic.Bool
	base     time.Time
	deadline atomic.Int64 // read deadline in nanoseconds since base; 0 means none

	drops  drops
	unsent atomic.Uint64

	// Scratch arguments for ppoll, used only by the goroutine running the Batch.
	fds     [2]unix.PollFd
	timeout unix.Timespec
}

// NewSocket wraps a bound connection and takes ownership of it, even on error. If unpolled is
// true, the socket bypasses the runtime's network poller. There must be fewer unpolled sockets
// than CPUs (GOMAXPROCS), since each can briefly tie up a CPU.
func NewSocket(c *net.UDPConn, unpolled bool) (*Socket, error) {
	s := &Socket{fd: -1, wake: -1, base: time.Now()}
	raw, err := c.SyscallConn()
	if err == nil {
		if a, ok := c.LocalAddr().(*net.UDPAddr); ok {
			s.wildcard = a.IP.IsUnspecified()
		}
		var set error
		err = raw.Control(func(fd uintptr) { set = s.setup(int(fd), unpolled) })
		err = errors.Join(err, set)
	}
	if err == nil && !unpolled {
		s.c, s.raw = c, raw
		return s, nil
	}
	_ = c.Close() // the duplicated descriptor stays open
	if err != nil {
		_ = s.release() // the setup error takes precedence
		return nil, fmt.Errorf("could not set the options of a UDP socket for DNS: %w", err)
	}
	return s, nil
}

func (s *Socket) setup(fd int, unpolled bool) (err error) {
	if unpolled {
		if s.fd, err = unix.FcntlInt(uintptr(fd), unix.F_DUPFD_CLOEXEC, 0); err != nil {
			s.fd = -1
			return err
		}
		if s.wake, err = unix.Eventfd(0, unix.EFD_NONBLOCK|unix.EFD_CLOEXEC); err != nil {
			s.wake = -1
			return err
		}
	}
	family, err := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_DOMAIN)
	if err != nil {
		return err
	}
	s.v6 = family == unix.AF_INET6
	s.drops.kernel, _ = kernelDrops(uintptr(fd)) // without SO_MEMINFO, Drops stays 0
	_, _ = lastStamp(uintptr(fd))                // turns the stamps on
	// Without PKTINFO, a wildcard socket might reply from a different address than the query was
	// sent to, and the client would ignore the reply.
	switch {
	case !s.wildcard:
		return nil
	case s.v6: // also covers IPv4 on a dual-stack socket
		return unix.SetsockoptInt(fd, unix.IPPROTO_IPV6, unix.IPV6_RECVPKTINFO, 1)
	default:
		return unix.SetsockoptInt(fd, unix.IPPROTO_IP, unix.IP_PKTINFO, 1)
	}
}

// isAdapted reports whether the socket comes from Adapt, and so has no descriptor.
func (s *Socket) isAdapted() bool { return s.raw == nil && s.c != nil }

// release closes the descriptors.
func (s *Socket) release() (err error) {
	for _, fd := range []int{s.fd, s.wake} {
		if fd >= 0 {
			err = errors.Join(err, unix.Close(fd))
		}
	}
	return err
}

// Close closes the socket. Waiting calls return net.ErrClosed.
func (s *Socket) Close() error {
	if s.c != nil {
		return s.c.Close()
	}
	if s.closed.Swap(true) {
		return net.ErrClosed
	}
	s.wakeUp()
	s.fdMu.Lock()
	defer s.fdMu.Unlock()
	return s.release()
}

// SetReadDeadline sets the time at which Read returns os.ErrDeadlineExceeded. It also applies
// to a waiting Read. The zero time disables the deadline.
func (s *Socket) SetReadDeadline(t time.Time) error {
	if s.c != nil {
		return s.c.SetReadDeadline(t)
	}
	s.fdMu.RLock()
	defer s.fdMu.RUnlock()
	if s.closed.Load() {
		return net.ErrClosed
	}
	after := int64(0)
	if !t.IsZero() {
		after = max(1, int64(t.Sub(s.base)))
	}
	s.deadline.Store(after)
	s.wakeUp()
	return nil
}

// wakeUp makes a waiting Read check its conditions again. It must be called before the
// descriptors are closed.
func (s *Socket) wakeUp() {
	var one [8]byte
	binary.NativeEndian.PutUint64(one[:], 1)
	_, _ = unix.Write(s.wake, one[:]) // fails only if the counter is at its maximum
}

// Write sends a reply from the given local address. It does not wait for space in the send buffer; the client will retry.
func (s *Socket) Write(reply []byte, from *LocalAddr, to netip.AddrPort) (err error) {
	if s.isAdapted() {
		_, _, err = s.c.WriteMsgUDPAddrPort(reply, from.control[:from.n], to)
	} else {
		err = net.ErrClosed
		s.control(func(fd uintptr) { err = s.sendTo(int(fd), reply, from, to) })
	}
	if err != nil {
		s.unsent.Add(1)
	}
	return err
}

// Unsent returns how many replies could not be sent, usually because the send buffer was full.
func (s *Socket) Unsent() uint64 { return s.unsent.Load() }

func (s *Socket) sendTo(fd int, reply []byte, from *LocalAddr, to netip.AddrPort) error {
	var name unix.Sockaddr
	if s.v6 {
		zone, _ := strconv.ParseUint(to.Addr().Zone(), 10, 32) // 0 if there is none
		name = &unix.SockaddrInet6{Port: int(to.Port()), ZoneId: uint32(zone), Addr: to.Addr().As16()}
	} else {
		name = &unix.SockaddrInet4{Port: int(to.Port()), Addr: to.Addr().Unmap().As4()}
	}
	for {
		_, err := unix.SendmsgN(fd, reply, from.control[:from.n], name, unix.MSG_DONTWAIT)
		if !errors.Is(err, unix.EINTR) {
			return err
		}
	}
}

// read calls receive until it returns true, the deadline passes, or the socket is closed.
func (s *Socket) read(receive func(fd uintptr) bool) error {
	if s.raw != nil {
		return s.raw.Read(receive)
	}
	s.fdMu.RLock()
	defer s.fdMu.RUnlock()
	for {
		if s.closed.Load() {
			return net.ErrClosed
		}
		if d := s.deadline.Load(); d != 0 && int64(time.Since(s.base)) >= d {
			return os.ErrDeadlineExceeded
		}
		if receive(uintptr(s.fd)) {
			return nil
		}
		if err := s.wait(); err != nil {
			return err
		}
	}
}

// wait blocks until data has arrived, wakeUp is called, or the deadline has passed.
func (s *Socket) wait() error {
	var timeout *unix.Timespec
	if d := s.deadline.Load(); d != 0 {
		s.timeout = unix.NsecToTimespec(max(0, d-int64(time.Since(s.base))))
		timeout = &s.timeout
	}
	s.fds[0] = unix.PollFd{Fd: int32(s.fd), Events: unix.POLLIN}
	s.fds[1] = unix.PollFd{Fd: int32(s.wake), Events: unix.POLLIN}
	if _, err := unix.Ppoll(s.fds[:], timeout, nil); err != nil && !errors.Is(err, unix.EINTR) {
		return err
	}
	if s.fds[1].Revents != 0 {
		var said [8]byte
		_, _ = unix.Read(s.wake, said[:]) // reset the counter
	}
	return nil
}

// sendTimeout is how long write waits for space in the send buffer. Meanwhile the receive
// buffer fills and new queries are lost.
const sendTimeout = 10 * time.Millisecond

// write calls send until it returns true, and gives up if the send buffer stays full for sendTimeout. The runtime's poller would
// wait without an end.
func (s *Socket) write(fd uintptr, send func(fd uintptr) bool) {
	for !s.closed.Load() && !send(fd) {
		s.fds[0] = unix.PollFd{Fd: int32(fd), Events: unix.POLLOUT}
		s.timeout = unix.NsecToTimespec(int64(sendTimeout))
		if n, err := unix.Ppoll(s.fds[:1], &s.timeout, nil); n == 0 && !errors.Is(err, unix.EINTR) {
			return
		}
	}
}

// localAddrLen is the length of a control message with a struct in6_pktinfo, which is longer
// than in_pktinfo.
const localAddrLen = unix.SizeofCmsghdr + unix.SizeofInet6Pktinfo + 4

// LocalAddr is the address that a datagram was sent to, as a control message. Sent with the
// reply, it sets the source address.
type LocalAddr struct {
	control [localAddrLen]byte
	n       uint8
}

// received validates the control message received with h and prepares it for use in the reply.
func (o *LocalAddr) received(h *unix.Msghdr) {
	o.n = 0
	const index4, index6 = unix.SizeofCmsghdr, unix.SizeofCmsghdr + 16 // offsets of the interface index
	if h.Flags&unix.MSG_CTRUNC != 0 || h.Controllen < unix.SizeofCmsghdr || int(h.Controllen) > localAddrLen {
		return
	}
	o.n = uint8(h.Controllen)
	c := (*unix.Cmsghdr)(unsafe.Pointer(&o.control[0]))
	// Clear the interface, so that the reply is routed by its destination.
	switch {
	case c.Level == unix.IPPROTO_IP && c.Type == unix.IP_PKTINFO && o.n >= index4+4:
		clear(o.control[index4 : index4+4])
	case c.Level == unix.IPPROTO_IPV6 && c.Type == unix.IPV6_PKTINFO && o.n >= index6+4:
		clear(o.control[index6 : index6+4])
	default:
		o.n = 0
	}
}

// peer holds a datagram's source and destination addresses.
type peer struct {
	name  unix.RawSockaddrInet6
	local LocalAddr
}

// addr returns the sender's address.
func (p *peer) addr() netip.AddrPort {
	port := (*[2]byte)(unsafe.Pointer(&p.name.Port))
	if p.name.Family == unix.AF_INET {
		v4 := (*unix.RawSockaddrInet4)(unsafe.Pointer(&p.name))
		return netip.AddrPortFrom(netip.AddrFrom4(v4.Addr), binary.BigEndian.Uint16(port[:]))
	}
	a := netip.AddrFrom16(p.name.Addr)
	if p.name.Scope_id != 0 {
		a = a.WithZone(strconv.FormatUint(uint64(p.name.Scope_id), 10))
	}
	return netip.AddrPortFrom(a, binary.BigEndian.Uint16(port[:]))
}

// sockaddr returns an address as the kernel has it.
func sockaddr(a netip.AddrPort) unix.RawSockaddrInet6 {
	name := unix.RawSockaddrInet6{Family: unix.AF_INET6, Addr: a.Addr().As16()}
	if a.Addr().Is4() {
		*(*unix.RawSockaddrInet4)(unsafe.Pointer(&name)) = unix.RawSockaddrInet4{Family: unix.AF_INET, Addr: a.Addr().As4()}
	}
	binary.BigEndian.PutUint16((*[2]byte)(unsafe.Pointer(&name.Port))[:], a.Port())
	return name
}
