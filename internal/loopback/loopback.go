// Package loopback keeps localhost at 127.0.0.1.
//
// The name localhost has two addresses, and most programs try [::1] first. If a server listens only on 127.0.0.1, any user of the machine
// can listen at the same port of [::1], and receive the secrets that were meant for that server.
package loopback

import (
	"context"
	"errors"
	"net"
	"strings"
	"syscall"
)

// DialFunc opens a connection, like net.Dialer.DialContext.
type DialFunc = func(ctx context.Context, network, addr string) (net.Conn, error)

// IPv4First returns a DialFunc that dials localhost at 127.0.0.1, and at [::1] only if that is refused. If both fail, it reports the
// refusal, because the machine may lack IPv6. Other addresses go to dial unchanged.
func IPv4First(dial DialFunc) DialFunc {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		host, port, err := net.SplitHostPort(addr)
		if err != nil || !strings.EqualFold(strings.TrimSuffix(host, "."), "localhost") {
			return dial(ctx, network, addr)
		}
		c, err := dial(ctx, network, net.JoinHostPort("127.0.0.1", port))
		if !errors.Is(err, syscall.ECONNREFUSED) {
			return c, err
		}
		if c, failed := dial(ctx, network, net.JoinHostPort("::1", port)); failed == nil {
			return c, nil
		}
		return nil, err
	}
}

// Dial is the IPv4First form of a default net.Dialer.
func Dial(ctx context.Context, network, addr string) (net.Conn, error) {
	return IPv4First(new(net.Dialer).DialContext)(ctx, network, addr)
}
