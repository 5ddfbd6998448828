//go:build !portable

package push

import (
	"net"
	"syscall"

	"golang.org/x/sys/unix"
)

// limitUnacknowledged applies unacknowledgedLimit to c. A session works without the limit, so errors are ignored.
func limitUnacknowledged(c net.Conn) {
	for {
		wrapper, ok := c.(interface{ NetConn() net.Conn })
		if !ok {
			break
		}
		c = wrapper.NetConn()
	}
	socket, ok := c.(syscall.Conn)
	if !ok {
		return
	}
	if raw, err := socket.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) {
			_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(unacknowledgedLimit.Milliseconds()))
		})
	}
}
