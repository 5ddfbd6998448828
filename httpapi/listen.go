package httpapi

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"sync"
	"syscall"

	"go.uber.org/zap"

	"consul.internal/internal/cpu"
	"consul.internal/internal/loopback"
	"consul.internal/internal/tlsx"
)

// steeredKey is the Listener.Port of the steered port.
const steeredKey = "http_steered"

// Port lists the addresses of one of the agent's HTTP ports.
type Port struct {
	Addrs   []string // "host:port"
	Sockets []Socket
	Secure  bool // with TLS
}

// Listener is an open address.
type Listener struct {
	net.Listener
	Port string // the key in the block ports

	server *http.Server
	secure bool
}

// Open starts serving on all configured addresses. On error, it leaves no listener open.
func (s *Server) Open(ctx context.Context) error {
	cfg, routes := s.config(), s.Routes()
	ordinary := sync.OnceValue(func() http.Handler { return s.handlerOf(routes) })
	for _, p := range []struct {
		key     string
		port    Port
		handler func() http.Handler
	}{
		{"http", Port{Addrs: cfg.Addrs, Sockets: cfg.Sockets}, ordinary},
		{"https", Port{Addrs: cfg.SecureAddrs, Secure: true}, ordinary},
		{steeredKey, cfg.Steered, func() http.Handler { return s.handlerOf(s.steeredRoutes(routes)) }},
	} {
		if len(p.port.Addrs)+len(p.port.Sockets) == 0 {
			continue
		}
		if err := s.listen(ctx, p.key, p.port, p.handler()); err != nil {
			for _, open := range s.listeners {
				err = errors.Join(err, open.Close())
			}
			s.listeners, s.http = nil, nil
			return fmt.Errorf("could not listen for HTTP (ports.%s, addresses.%[1]s, client_addr): %w", p.key, err)
		}
	}
	s.reserveIPv6()
	for _, l := range s.listeners {
		var limited net.Listener = pacedListener{s.limiter.Listen(l.Listener), cpu.NewTurnstile()}
		if l.secure {
			limited = tlsx.NewListener(limited, s.deps.TLS)
		}
		s.wg.Go(func() {
			if err := l.server.Serve(limited); !errors.Is(err, http.ErrServerClosed) {
				s.log.Error("this agent no longer accepts HTTP requests at an address, because its listener failed; restart the agent",
					zap.Stringer("address", l.Addr()), zap.Error(err))
			}
		})
	}
	return nil
}

// listen adds the server and the listeners of a port to s.
func (s *Server) listen(ctx context.Context, key string, port Port, handler http.Handler) error {
	timeout, secureTimeout := s.config().headerTimeouts()
	if port.Secure {
		timeout = secureTimeout
	}
	server := s.newHTTP(ctx, handler, timeout)
	s.http = append(s.http, server)
	for _, addr := range port.Addrs {
		l, err := s.listenTCP(ctx, addr)
		if err != nil {
			return err
		}
		s.listeners = append(s.listeners, Listener{l, key, server, port.Secure})
	}
	for _, socket := range port.Sockets {
		l, err := socket.listen(ctx)
		if err != nil {
			return err
		}
		s.listeners = append(s.listeners, Listener{l, key, server, port.Secure})
	}
	return nil
}

func (s *Server) listenTCP(ctx context.Context, addr string) (net.Listener, error) {
	if s.deps.Listen != nil {
		return s.deps.Listen(ctx, addr)
	}
	return new(net.ListenConfig).Listen(ctx, "tcp", addr)
}

// reserveIPv6 keeps other users from listening on [::1] at the ports that the agent has opened on 127.0.0.1. Programs that call localhost
// would give them their tokens. Other loopback addresses reserve nothing, because localhost does not lead to them.
func (s *Server) reserveIPv6() {
	if s.deps.Listen != nil { // the listeners are not on the machine's network
		return
	}
	open := map[netip.AddrPort]bool{}
	for _, l := range s.listeners {
		if at, err := netip.ParseAddrPort(l.Addr().String()); err == nil {
			open[at] = true
		}
	}
	for at := range open {
		twin := netip.AddrPortFrom(netip.IPv6Loopback(), at.Port())
		if at.Addr() != netip.AddrFrom4([4]byte{127, 0, 0, 1}) || open[twin] {
			continue
		}
		switch reserved, err := loopback.ReserveIPv6(at.Port()); { // other errors mean that the machine lacks IPv6
		case err == nil:
			s.reserved = append(s.reserved, reserved)
		case errors.Is(err, syscall.EADDRINUSE):
			s.log.Warn("another program uses the agent's HTTP port on IPv6, and may get the tokens of programs that call localhost; "+
				"end it and restart the agent, or let them call 127.0.0.1", zap.Stringer("address", twin))
		}
	}
}

// Listeners returns the open addresses with their ports.
func (s *Server) Listeners() []Listener { return slices.Clone(s.listeners) }

// Addrs returns the addresses for commands. It omits the steered port, whose replies lack failing and drained instances.
func (s *Server) Addrs() (addrs []net.Addr) {
	for _, l := range s.listeners {
		if l.Port != steeredKey {
			addrs = append(addrs, l.Addr())
		}
	}
	return addrs
}
