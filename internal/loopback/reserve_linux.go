//go:build !portable

package loopback

import (
	"io"
	"net/netip"
	"os"
	"syscall"
)

// ReserveIPv6 keeps other programs from listening at a port of [::1] until the result is closed. The socket is bound but does not listen,
// so clients of localhost are refused there and go on to 127.0.0.1. It lacks SO_REUSEADDR, which would let others bind the port too.
func ReserveIPv6(port uint16) (io.Closer, error) {
	fd, err := syscall.Socket(syscall.AF_INET6, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	socket := os.NewFile(uintptr(fd), "reserved port")
	if err := syscall.Bind(fd, &syscall.SockaddrInet6{Addr: netip.IPv6Loopback().As16(), Port: int(port)}); err != nil {
		_ = socket.Close() // it was never used
		return nil, err
	}
	return socket, nil
}
