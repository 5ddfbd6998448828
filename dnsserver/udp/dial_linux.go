package udp

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"net/netip"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// maxSpare is how many unused sockets a Dialer keeps for each address family.
const maxSpare = 128

// Dialer is like a net.Dialer, but uses UDP sockets again. Opening and closing one costs more than sending a query.
//
// Each connection still has a new random port: Linux takes the port from a socket that is disconnected, and draws another at
// the next connect. The zero Dialer is ready for use.
type Dialer struct {
	mu     sync.Mutex
	closed bool
	v4, v6 []*clientSocket // the spare sockets
}

// DialContext is net.Dialer.DialContext.
func (d *Dialer) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	to, err := netip.ParseAddrPort(address)
	if network != "udp" || err != nil || to.Addr().Zone() != "" || to.Addr().Is4In6() {
		return new(net.Dialer).DialContext(ctx, network, address)
	}
	s := d.take(to.Addr())
	if s == nil {
		s, err = newClientSocket(to.Addr())
	}
	if err == nil {
		err = s.connect(to)
	}
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: network, Addr: net.UDPAddrFromAddrPort(to), Err: err}
	}
	return &conn{d: d, s: s, to: to}, nil
}

// Close closes the spare sockets. Open connections are not affected.
func (d *Dialer) Close() (err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, s := range append(d.v4, d.v6...) {
		err = errors.Join(err, s.file.Close())
	}
	d.closed, d.v4, d.v6 = true, nil, nil
	return err
}

func (d *Dialer) spare(to netip.Addr) *[]*clientSocket {
	if to.Is4() {
		return &d.v4
	}
	return &d.v6
}

// take returns a spare socket that is as good as a new one, or nil.
func (d *Dialer) take(to netip.Addr) (s *clientSocket) {
	d.mu.Lock()
	if spare := d.spare(to); len(*spare) > 0 {
		s, *spare = (*spare)[len(*spare)-1], (*spare)[:len(*spare)-1]
	}
	d.mu.Unlock()
	if s != nil && !s.isBlank() {
		_ = s.file.Close()
		return nil
	}
	return s
}

// keep makes a disconnected socket a spare one. It reports false if there is no room.
func (d *Dialer) keep(s *clientSocket, to netip.Addr) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	spare := d.spare(to)
	if d.closed || len(*spare) == maxSpare {
		return false
	}
	*spare = append(*spare, s)
	return true
}

// clientSocket is a UDP socket in the runtime's network poller. It has one owner at a time, who alone closes it. Its raw system
// calls never block.
type clientSocket struct {
	file *os.File
	fd   uintptr
}

func newClientSocket(to netip.Addr) (*clientSocket, error) {
	family := unix.AF_INET6
	if to.Is4() {
		family = unix.AF_INET
	}
	fd, err := unix.Socket(family, unix.SOCK_DGRAM|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, os.NewSyscallError("socket", err)
	}
	return &clientSocket{os.NewFile(uintptr(fd), "udp"), uintptr(fd)}, nil
}

// connect gives the socket a random port and a peer. It closes the socket if that fails.
func (s *clientSocket) connect(to netip.AddrPort) error {
	name := unix.RawSockaddrInet6{Family: unix.AF_INET6, Addr: to.Addr().As16()}
	if to.Addr().Is4() {
		*(*unix.RawSockaddrInet4)(unsafe.Pointer(&name)) = unix.RawSockaddrInet4{Family: unix.AF_INET, Addr: to.Addr().As4()}
	}
	binary.BigEndian.PutUint16((*[2]byte)(unsafe.Pointer(&name.Port))[:], to.Port())
	if errno := s.setPeer(&name); errno != 0 {
		_ = s.file.Close()
		return os.NewSyscallError("connect", errno)
	}
	return nil
}

// disconnect gives up the port, the peer and the deadline. It reports whether it has succeeded.
func (s *clientSocket) disconnect() bool {
	return s.setPeer(&unix.RawSockaddrInet6{Family: unix.AF_UNSPEC}) == 0 && s.file.SetDeadline(time.Time{}) == nil
}

func (s *clientSocket) setPeer(name *unix.RawSockaddrInet6) syscall.Errno {
	_, _, errno := syscall.RawSyscall(unix.SYS_CONNECT, s.fd, uintptr(unsafe.Pointer(name)), unix.SizeofSockaddrInet6)
	return errno
}

// local returns the socket's own address.
func (s *clientSocket) local() (_ netip.AddrPort, ok bool) {
	var own peer
	size := uint32(unix.SizeofSockaddrInet6)
	_, _, errno := syscall.RawSyscall(unix.SYS_GETSOCKNAME, s.fd, uintptr(unsafe.Pointer(&own.name)), uintptr(unsafe.Pointer(&size)))
	return own.addr(), errno == 0
}

// isBlank reports whether the socket has no port, and neither a datagram nor an error from its last use. It checks the port
// because sandboxes imitate Linux.
func (s *clientSocket) isBlank() bool {
	own, ok := s.local()
	_, _, errno := syscall.RawSyscall6(unix.SYS_RECVFROM, s.fd, 0, 0, 0, 0, 0)
	return ok && own.Port() == 0 && errno == unix.EAGAIN
}

// conn is one use of a clientSocket. After Close it cannot touch the socket, which may have another owner.
type conn struct {
	d      *Dialer
	s      *clientSocket
	to     netip.AddrPort
	inUse  sync.RWMutex // read-locked during each call on s
	closed atomic.Bool
}

// use calls f unless the connection is closed.
func (c *conn) use(f func(*os.File) error) error {
	c.inUse.RLock()
	defer c.inUse.RUnlock()
	if c.closed.Load() {
		return net.ErrClosed
	}
	return f(c.s.file)
}

func (c *conn) Read(b []byte) (n int, err error) {
	err = c.use(func(f *os.File) error {
		n, err = f.Read(b)
		return err
	})
	if errors.Is(err, io.EOF) { // an empty datagram
		return 0, nil
	}
	return n, err
}

func (c *conn) Write(b []byte) (n int, err error) {
	err = c.use(func(f *os.File) error {
		n, err = f.Write(b)
		return err
	})
	return n, err
}

func (c *conn) SetDeadline(t time.Time) error {
	return c.use(func(f *os.File) error { return f.SetDeadline(t) })
}

func (c *conn) SetReadDeadline(t time.Time) error {
	return c.use(func(f *os.File) error { return f.SetReadDeadline(t) })
}

func (c *conn) SetWriteDeadline(t time.Time) error {
	return c.use(func(f *os.File) error { return f.SetWriteDeadline(t) })
}

func (c *conn) RemoteAddr() net.Addr { return net.UDPAddrFromAddrPort(c.to) }

func (c *conn) LocalAddr() net.Addr {
	var own netip.AddrPort
	_ = c.use(func(*os.File) error { // a closed connection has no address
		own, _ = c.s.local()
		return nil
	})
	return net.UDPAddrFromAddrPort(own)
}

// Close returns the socket to the Dialer. If a call is in progress, it closes the socket instead, which ends that call.
func (c *conn) Close() error {
	if c.closed.Swap(true) {
		return net.ErrClosed
	}
	if c.inUse.TryLock() {
		defer c.inUse.Unlock()
		if c.s.disconnect() && c.d.keep(c.s, c.to.Addr()) {
			return nil
		}
	}
	return c.s.file.Close()
}
