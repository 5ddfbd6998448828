package dnsserver

import (
	"net/netip"
	"sync"
	"time"

	"go.uber.org/zap"
)

// A client is logged once cutsToLog of its answers have been truncated within cutPeriod. Only the first cutClients clients are
// tracked in each period, so forged addresses cannot flood the log.
const (
	cutsToLog  = 10
	cutPeriod  = 10 * time.Minute
	cutClients = 64
)

// cutCounts counts, for each client, the answers that Guard.MaxUDP has truncated. The zero value is ready for use.
type cutCounts struct {
	mu      sync.Mutex
	since   time.Time
	clients [cutClients]struct {
		addr netip.Addr
		cuts int
	}
}

// add counts a truncated answer and returns the client's count in this period. It returns 0 for a new client if the table is full.
func (c *cutCounts) add(addr netip.Addr, now time.Time) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	if now.Sub(c.since) >= cutPeriod {
		c.since = now
		clear(c.clients[:])
	}
	for i := range c.clients {
		if e := &c.clients[i]; e.cuts == 0 || e.addr == addr {
			e.addr = addr
			e.cuts++
			return e.cuts
		}
	}
	return 0
}

// noteCut records that Guard.MaxUDP has truncated an answer, and logs the client if that happens often. A client that does not
// retry over TCP sees a different subset of instances in each answer. The log line is the operator's only clue to the cause.
func (s *Server) noteCut(cfg *Guard, from netip.Addr, now time.Time) {
	if s.cuts.add(from, now) == cutsToLog {
		s.deps.Logger.Warn("dns_config.max_udp_size truncates the answers to a DNS client repeatedly; "+
			"if the client does not retry over TCP, add it to dns_config.limit_exempt or raise the size",
			zap.String("client", from.String()), zap.Int("max_udp_size", cfg.MaxUDP))
	}
}
