package link

import (
	"context"
	"net"

	"golang.org/x/net/http/httpproxy"
)

// DialServer is Links.DialHub for a command, which has no links. It takes the proxy from the environment.
func DialServer(ctx context.Context, addr string) (net.Conn, error) {
	direct := func(ctx context.Context, addr string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", addr)
	}
	s := &Links{deps: Deps{Dial: direct, Proxy: ProxyOf(httpproxy.FromEnvironment())}}
	return s.DialHub(ctx, addr)
}
