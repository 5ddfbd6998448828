//go:build (linux || darwin) && !portable

package link

import (
	"net"
	"syscall"

	"golang.org/x/sys/unix"
)

// limitUnsent limits the unsent data in the kernel's send buffer to piece bytes, so that heartbeats do not queue behind large
// transfers. A link works without the limit, so errors are ignored.
func limitUnsent(c net.Conn) {
	for {
		wrapper, ok := c.(interface{ NetConn() net.Conn })
		if !ok {
			break
		}
		c = wrapper.NetConn()
	}
	if socket, ok := c.(syscall.Conn); ok {
		if raw, err := socket.SyscallConn(); err == nil {
			_ = raw.Control(func(fd uintptr) { _ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, piece) })
		}
	}
}
