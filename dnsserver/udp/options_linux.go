//go:build !portable

package udp

import (
	"errors"
	"syscall"

	"golang.org/x/sys/unix"
)

// FreeBind lets a socket of either family bind to an address that the machine does not have. It needs no capability.
func FreeBind(c syscall.RawConn) error { return enable(c, unix.IPPROTO_IP, unix.IP_FREEBIND) }

// ReusePort lets a socket share its port. The kernel distributes datagrams among the sockets by source address and port.
func ReusePort(c syscall.RawConn) error { return enable(c, unix.SOL_SOCKET, unix.SO_REUSEPORT) }

func enable(c syscall.RawConn, level, option int) (err error) {
	closed := c.Control(func(fd uintptr) { err = unix.SetsockoptInt(int(fd), level, option, 1) })
	return errors.Join(closed, err)
}
