//go:build !portable

package checks

import (
	"encoding/binary"
	"errors"
	"net"
	"net/netip"
	"syscall"

	"golang.org/x/sys/unix"
)

// keepICMPErrors makes the kernel queue the ICMP errors for a socket, with their senders.
func keepICMPErrors(conn *net.UDPConn) error {
	level, option := unix.IPPROTO_IPV6, unix.IPV6_RECVERR
	if peerOf(conn).Is4() {
		level, option = unix.IPPROTO_IP, unix.IP_RECVERR
	}
	raw, err := conn.SyscallConn()
	if err != nil {
		return err
	}
	var failed error
	err = raw.Control(func(fd uintptr) { failed = unix.SetsockoptInt(int(fd), level, option, 1) })
	return errors.Join(err, failed)
}

// refusedByPeer drains the queue of ICMP errors. It reports whether a "port unreachable" came from the socket's peer itself.
func refusedByPeer(conn *net.UDPConn) (refused bool) {
	raw, err := conn.SyscallConn()
	if err != nil {
		return false
	}
	_ = raw.Control(func(fd uintptr) { // fails only if the socket is closed
		oob := make([]byte, 512)
		for {
			_, n, _, _, err := unix.Recvmsg(int(fd), make([]byte, 1), oob, unix.MSG_ERRQUEUE|unix.MSG_DONTWAIT)
			if err != nil {
				return
			}
			messages, _ := unix.ParseSocketControlMessage(oob[:n]) // messages from the kernel are well-formed
			for _, m := range messages {
				refused = refused || refuser(m.Data) == peerOf(conn)
			}
		}
	})
	return refused
}

// refuser returns the sender of a "port unreachable", or else the zero Addr. The data is a sock_extended_err, followed by the
// sender's socket address; see ip(7).
func refuser(data []byte) netip.Addr {
	const size = 16 // sizeof(struct sock_extended_err)
	if len(data) < size+unix.SizeofSockaddrInet4 || syscall.Errno(binary.NativeEndian.Uint32(data)) != unix.ECONNREFUSED {
		return netip.Addr{}
	}
	switch sender := data[size:]; {
	case binary.NativeEndian.Uint16(sender) == unix.AF_INET:
		return netip.AddrFrom4([4]byte(sender[4:]))
	case len(sender) >= unix.SizeofSockaddrInet6:
		return netip.AddrFrom16([16]byte(sender[8:])).Unmap()
	}
	return netip.Addr{}
}

func peerOf(conn *net.UDPConn) netip.Addr {
	to, _ := conn.RemoteAddr().(*net.UDPAddr) // a nil address gives the zero Addr
	return to.AddrPort().Addr().Unmap().WithZone("")
}
