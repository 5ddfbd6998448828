//go:build !linux || portable

package mtu

import (
	"context"
	"net"
)

const supported = false

// kernel implements sockets with real TCP. On this system it never limits the packet size.
type kernel struct{ base net.Dialer }

func (k kernel) dial(ctx context.Context, addr string, _ int) (net.Conn, error) {
	return k.base.DialContext(ctx, "tcp", addr)
}

func (kernel) examine(net.Conn) (open, repeating bool) { return false, false }

func segmentSize(net.Conn) int { return maxSize }
