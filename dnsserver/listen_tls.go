package dnsserver

import (
	"context"
	"net"

	"consul.internal/internal/tlsx"
)

// openTLS starts the DNS-over-TLS listeners (RFC 7858), which are served like TCP listeners.
// The handshake counts towards the idle timeout. The caller holds s.mu.
func (s *Server) openTLS(ctx context.Context, cfg *Config) error {
	for _, addr := range cfg.TLSAddrs {
		var lc net.ListenConfig
		l, err := lc.Listen(ctx, "tcp", addr)
		if err != nil {
			for _, l := range s.tlsListeners {
				_ = l.Close() // the listen error takes precedence
			}
			s.tlsListeners = nil
			return bindError("TLS", addr, err)
		}
		s.tlsListeners = append(s.tlsListeners, tlsx.NewListener(s.limited(l, cfg), s.deps.TLS))
	}
	for _, l := range s.tlsListeners {
		s.readers.Go(func() { s.serveTCP(l) })
	}
	return nil
}

// TLSAddrs returns the addresses of the DNS-over-TLS listeners.
func (s *Server) TLSAddrs() []net.Addr {
	s.mu.RLock()
	defer s.mu.RUnlock()
	out := make([]net.Addr, len(s.tlsListeners))
	for i, l := range s.tlsListeners {
		out[i] = l.Addr()
	}
	return out
}
