//go:build !portable

package mtu

import (
	"cmp"
	"context"
	"net"
	"syscall"

	"golang.org/x/sys/unix"
)

const supported = true

// kernel implements sockets with real TCP.
type kernel struct{ base net.Dialer }

func (k kernel) dial(ctx context.Context, addr string, size int) (net.Conn, error) {
	if size != 0 {
		k.base.Control = func(network, _ string, c syscall.RawConn) error {
			headers := 20 + 20 // of IP and TCP; the kernel subtracts TCP's options itself
			if network == "tcp6" {
				headers = 40 + 20
			}
			var err error
			failed := c.Control(func(fd uintptr) { err = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_MAXSEG, size-headers) })
			return cmp.Or(failed, err)
		}
	}
	return k.base.DialContext(ctx, "tcp", addr)
}

func (kernel) examine(c net.Conn) (open, repeating bool) {
	raw, err := c.(*net.TCPConn).SyscallConn()
	if err == nil {
		err = raw.Control(func(fd uintptr) {
			info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
			repeating = err == nil && info.Retransmits >= 2 // timeouts of the same segment
		})
	}
	return err == nil, repeating
}

// segmentSize returns how much data the kernel puts into one packet of c, or maxSize if that is unknown.
func segmentSize(c net.Conn) int {
	size := maxSize
	switch c := c.(type) {
	case interface{ NetConn() net.Conn }:
		return segmentSize(c.NetConn())
	case *net.TCPConn:
		if raw, err := c.SyscallConn(); err == nil {
			_ = raw.Control(func(fd uintptr) { // fails only if c is closed
				if mss, err := unix.GetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_MAXSEG); err == nil {
					size = mss
				}
			})
		}
	}
	return size
}
