//go:build !linux || portable

package caller

import (
	"context"
	"errors"
	"net"
	"net/netip"
)

var errUnsupported = errors.New(
	"the proxy can identify calling programs only on Linux; use upstreams without connect.user and connect.unit")

// Kernel is a stub: callers can be identified only on Linux.
type Kernel struct{}

// Close is a no-op on this platform.
func (*Kernel) Close() error { return nil }

// Of is not supported on this platform and always returns an error.
func (*Kernel) Of(net.Conn, netip.AddrPort, []Rule) (Caller, error) { return Caller{}, errUnsupported }

// Prepare is a no-op on this platform.
func (*Kernel) Prepare(net.Listener, bool) error { return nil }

// CheckCgroups reports that this platform cannot identify callers.
func (*Kernel) CheckCgroups() *Finding {
	return &Finding{"the proxy can identify calling programs only on Linux", "remove connect.user and connect.unit"}
}

// CheckStamps returns nil, because CheckCgroups already reports that this platform is unsupported.
func (*Kernel) CheckStamps() *Finding { return nil }

// Destination is not supported on this platform and always returns an error.
func Destination(net.Conn) (netip.AddrPort, error) { return netip.AddrPort{}, errUnsupported }

// Acceptor returns errors.ErrUnsupported on this platform.
func Acceptor(context.Context, net.Conn) (uid uint32, err error) { return 0, errors.ErrUnsupported }
