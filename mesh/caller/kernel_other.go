//go:build !linux

package caller

import (
	"errors"
	"net"
	"net/netip"
)

var errUnsupported = errors.New("the proxy can identify calling programs only on Linux; use upstreams without connect.user and connect.unit")

// Kernel identifies callers on Linux only.
type Kernel struct{}

// Close does nothing.
func (*Kernel) Close() error { return nil }

// Of returns an error.
func (*Kernel) Of(net.Conn, netip.AddrPort) (Caller, error) { return Caller{}, errUnsupported }

// Destination returns an error.
func Destination(net.Conn) (netip.AddrPort, error) { return netip.AddrPort{}, errUnsupported }
