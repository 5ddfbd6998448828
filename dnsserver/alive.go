package dnsserver

import (
	"context"
	"crypto/rand"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"consul.internal/internal/fault"
)

const (
	// probeTimeout bounds the server's query to itself.
	probeTimeout = 2 * time.Second
	// progressWindow is the longest time between two calls of Alive for which answered client queries count as progress.
	progressWindow = 10 * time.Second
)

// probe is the state of Alive.
type probe struct {
	query  []byte
	worked atomic.Bool // the query has been answered once

	mu      sync.Mutex
	handled uint64 // the number of messages at the last call
	at      time.Time
}

// newProbeQuery returns a message that no client can guess. Like any other query, it passes through the socket, the reader, the
// queue and a worker. The worker sends it back, and leaves it out of logs and metrics.
func newProbeQuery() []byte { return append(make([]byte, headerLen), rand.Text()...) }

// Alive returns an error if the server hangs: it has answered nobody since the last call, and does not answer its own query.
//
// A query that cannot be sent, or that has never been answered, proves nothing.
// Otherwise a lost address or a firewall would cause a healthy agent to be restarted repeatedly.
func (s *Server) Alive(ctx context.Context) error {
	handled := s.count.handled()
	if !s.serving() || (s.probe.progressed(handled) && s.probe.worked.Load()) {
		return nil
	}
	addr := s.ProbeAddr()
	c, err := s.dialSelf(ctx, addr)
	if err != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	defer c.Close()
	defer context.AfterFunc(ctx, func() { _ = c.Close() })()
	if _, err := c.Write(s.probe.query); err != nil {
		return nil
	}
	if _, err := c.Read(make([]byte, len(s.probe.query))); err == nil {
		s.probe.worked.Store(true)
	} else if s.probe.worked.Load() && s.count.handled() == handled && s.serving() {
		return fault.Newf(fault.Unavailable, "the agent does not answer its own DNS query at %s", addr)
	}
	return nil
}

func (s *Server) dialSelf(ctx context.Context, addr netip.AddrPort) (net.Conn, error) {
	if s.deps.Network != nil {
		return s.deps.Network.DialContext(ctx, "udp", addr.String())
	}
	// The source address keeps the query on this machine.
	return net.DialUDP("udp", net.UDPAddrFromAddrPort(netip.AddrPortFrom(addr.Addr(), 0)), net.UDPAddrFromAddrPort(addr))
}

func (p *probe) progressed(handled uint64) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	ok := handled > p.handled && time.Since(p.at) < progressWindow
	p.handled, p.at = handled, time.Now()
	return ok
}

// ProbeAddr returns an address of the server, preferring a loopback address.
func (s *Server) ProbeAddr() netip.AddrPort {
	addrs := s.Addrs()
	if len(addrs) == 0 {
		return netip.AddrPort{}
	}
	for _, a := range addrs {
		switch {
		case a.Addr().IsLoopback():
			return a
		case a.Addr().IsUnspecified() && (a.Addr().Is4() || len(addrs) == 1): // a single wildcard is dual-stack
			return netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 0, 0, 1}), a.Port())
		case a.Addr().IsUnspecified():
			return netip.AddrPortFrom(netip.IPv6Loopback(), a.Port())
		}
	}
	return addrs[0]
}
