//go:build !portable

package udp

import (
	"context"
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

// Dialer is like a net.Dialer, but reuses UDP sockets. Opening and closing a socket costs more than sending a query.
//
// Each connection still gets a new random source port: Linux releases the port when a socket is disconnected, and picks another at
// the next connect. The zero Dialer is ready for use.
type Dialer struct {
	mu     sync.Mutex
	closed bool
	v4, v6 []*clientSocket // the spare sockets
}

// DialContext is like net.Dialer.DialContext, but reuses a spare socket for UDP if it can.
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

// take returns a spare socket with no state left from its last use, or nil.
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

// keep adds a disconnected socket to the spare sockets. It reports false if the list is full or d is closed.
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

// clientSocket is a non-blocking UDP socket registered with the runtime's network poller, so raw system calls on it are safe. It
// has one owner at a time, and only the owner closes it.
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
	name := sockaddr(to)
	if errno := s.setPeer(&name); errno != 0 {
		_ = s.file.Close()
		return os.NewSyscallError("connect", errno)
	}
	return nil
}

// disconnect releases the socket's port and clears its peer and deadline. It reports whether it succeeded.
func (s *clientSocket) disconnect() bool {
	return s.setPeer(&unix.RawSockaddrInet6{Family: unix.AF_UNSPEC}) == 0 && s.file.SetDeadline(time.Time{}) == nil
}

func (s *clientSocket) setPeer(name *unix.RawSockaddrInet6) syscall.Errno {
	_, _, errno := syscall.RawSyscall(unix.SYS_CONNECT, s.fd, uintptr(unsafe.Pointer(name)), unix.SizeofSockaddrInet6)
	return errno
}

// local returns the socket's local address.
func (s *clientSocket) local() (_ netip.AddrPort, ok bool) {
	var own peer
	size := uint32(unix.SizeofSockaddrInet6)
	_, _, errno := syscall.RawSyscall(unix.SYS_GETSOCKNAME, s.fd, uintptr(unsafe.Pointer(&own.name)), uintptr(unsafe.Pointer(&size)))
	return own.addr(), errno == 0
}

// isBlank reports whether the socket is unbound and has no pending datagram or error from its last use. Linux releases the port on
// disconnect, but a sandbox that emulates Linux may not.
func (s *clientSocket) isBlank() bool {
	own, ok := s.local()
	_, _, errno := syscall.RawSyscall6(unix.SYS_RECVFROM, s.fd, 0, 0, 0, 0, 0)
	return ok && own.Port() == 0 && errno == unix.EAGAIN
}

// conn is a net.Conn that borrows a clientSocket. After Close it never touches the socket, because another conn may be using it.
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

// Close returns the socket to the Dialer for reuse. If a Read or another call is in progress, Close closes the socket instead, to
// unblock that call.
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
