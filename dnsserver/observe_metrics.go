package dnsserver

import (
	"strings"
	"sync/atomic"
	"time"

	"github.com/miekg/dns"

	"consul.internal/dnsserver/observe"
	"consul.internal/dnsserver/recurse"
	"consul.internal/dnsserver/udp"
	"consul.internal/internal/metrics"
)

// maxRcode is the number of response codes that are counted. BADVERS (16) is the highest code
// that the server sends.
const maxRcode = 17

// counters holds the monotonic counters behind Server.Stats.
type counters struct {
	udp, tcp       atomic.Uint64
	ignored        atomic.Uint64
	dropped        atomic.Uint64
	late           atomic.Uint64
	refusedConns   atomic.Uint64
	panics         atomic.Uint64
	stale          atomic.Uint64
	truncated      atomic.Uint64
	limited        atomic.Uint64
	unknownRefused atomic.Uint64
	top            *observe.Top
	steered        steeredCounts
	rcodes         [maxRcode]atomic.Uint64
	listeners      atomic.Pointer[[]*listener] // Server.listeners, for their sockets' counts without Server.mu; nil before Open
}

// handled returns a count that increases with each message that the server answers or deliberately ignores.
func (c *counters) handled() uint64 {
	n := c.ignored.Load() + c.limited.Load()
	for i := range c.rcodes {
		n += c.rcodes[i].Load()
	}
	return n
}

// Stats is a snapshot of a Server's cumulative counters.
type Stats struct {
	UDP            uint64           // messages received over UDP
	TCP            uint64           // messages received over TCP
	Ignored        uint64           // messages that are not queries and get no reply
	Dropped        uint64           // queries dropped because the queue was full
	SocketDropped  uint64           // datagrams that the kernel dropped at the UDP sockets
	Unsent         uint64           // UDP replies that could not be sent
	Late           uint64           // UDP queries that were answered after waiting more than observe.LateAfter for the server
	RefusedConns   uint64           // connections refused because of a connection limit
	Panics         uint64           // queries that hit a bug and were answered with SERVFAIL
	Stale          uint64           // answers from data that may be outdated
	Truncated      uint64           // answers with records left out for size
	Limited        uint64           // replies truncated or dropped by the rate limit
	UnknownRefused uint64           // queries refused by the Guard.Unknown limit
	Rcodes         [maxRcode]uint64 // replies by response code
	Recursion      recurse.Stats    // counters for forwarded queries
}

// Failed returns the number of replies with SERVFAIL.
func (s *Stats) Failed() uint64 { return s.Rcodes[dns.RcodeServerFailure] }

// Stats returns a snapshot of the server's counters.
func (s *Server) Stats() Stats {
	c := &s.count
	st := Stats{
		UDP: c.udp.Load(), TCP: c.tcp.Load(), Ignored: c.ignored.Load(), Dropped: c.dropped.Load(),
		RefusedConns: c.refusedConns.Load(), Panics: c.panics.Load(), Stale: c.stale.Load(),
		Truncated: c.truncated.Load(), Limited: c.limited.Load(), UnknownRefused: c.unknownRefused.Load(),
		SocketDropped: s.sumOfSockets((*udp.Socket).Drops), Unsent: s.sumOfSockets((*udp.Socket).Unsent),
		Late: c.late.Load(), Recursion: s.recursor.Stats(),
	}
	for i := range st.Rcodes {
		st.Rcodes[i] = c.rcodes[i].Load()
	}
	return st
}

// sumOfSockets adds up a count of all UDP sockets.
func (s *Server) sumOfSockets(count func(*udp.Socket) uint64) (n uint64) {
	listeners := s.count.listeners.Load()
	if listeners == nil {
		return 0
	}
	for _, l := range *listeners {
		for _, c := range l.udp {
			n += count(c)
		}
	}
	return n
}

func (c *counters) rcode(code int) {
	if code >= 0 && code < maxRcode {
		c.rcodes[code].Add(1)
	}
}

// timedTypes lists the query types that get their own timer. The rest share the "other" timer.
var timedTypes = [...]uint16{
	dns.TypeA, dns.TypeAAAA, dns.TypeSRV, dns.TypeANY, dns.TypePTR, dns.TypeTXT,
	dns.TypeCNAME, dns.TypeNS, dns.TypeSOA, dns.TypeMX, dns.TypeHTTPS,
}

// timers measure how long answers take. The zero value does nothing.
type timers struct {
	on        bool
	byType    map[uint16]*metrics.Timer       // read-only after newTimers
	byIndex   [len(timedTypes)]*metrics.Timer // the same timers in the order of timedTypes
	other     *metrics.Timer
	reverse   *metrics.Timer
	recursion *metrics.Timer
	// Latency histograms for the fast and slow paths.
	fast, full *metrics.Histogram
}

func newTimers(r *metrics.Registry) timers {
	t := timers{on: r != nil, byType: map[uint16]*metrics.Timer{}}
	domain := func(name string) *metrics.Timer {
		return r.Timer(metrics.DNSDomainQuery, metrics.Label{Name: "type", Value: name})
	}
	for i, qtype := range timedTypes {
		t.byIndex[i] = domain(dns.TypeToString[qtype])
		t.byType[qtype] = t.byIndex[i]
	}
	t.other = domain("other")
	t.reverse = r.Timer(metrics.DNSPTRQuery)
	t.recursion = r.Timer(metrics.DNSRecursorQuery)
	t.fast = r.Histogram(metrics.DNSLatency, metrics.Label{Name: "path", Value: "fast"})
	t.full = r.Histogram(metrics.DNSLatency, metrics.Label{Name: "path", Value: "full"})
	return t
}

// start returns the current time, or the zero time if metrics are disabled.
func (t *timers) start() time.Time {
	if !t.on {
		return time.Time{}
	}
	return time.Now()
}

// observe records a reply's time since start, when the work on it began, and its latency since the query's arrival.
func (t *timers) observe(r *dns.Msg, start, arrival time.Time) {
	if !t.on || len(r.Question) == 0 {
		return
	}
	q := &r.Question[0]
	timer := t.byType[q.Qtype]
	switch {
	case len(q.Name) > len(reverseZone) && strings.EqualFold(q.Name[len(q.Name)-len(reverseZone):], reverseZone):
		timer = t.reverse
	case r.RecursionAvailable && !r.Authoritative:
		timer = t.recursion
	case timer == nil:
		timer = t.other
	}
	timer.Since(start)
	t.full.ObserveN(time.Since(arrival), 1)
}

// reverseZone is the suffix of reverse-lookup names.
const reverseZone = ".arpa."

// publish registers the server's metrics.
func (s *Server) publish(r *metrics.Registry) {
	s.publishUpstreams(r)
	s.publishAges(r)
	s.failing.Publish(r)
	r.OnCollect(func() {
		st := s.Stats()
		r.Counter(metrics.DNSStale).Reach(st.Stale)
		r.Counter(metrics.DNSDropped).Reach(st.Dropped)
		r.Counter(metrics.DNSSocketDropped).Reach(st.SocketDropped)
		r.Counter(metrics.DNSSendFailed).Reach(st.Unsent)
		r.Counter(metrics.DNSLate).Reach(st.Late)
		r.Counter(metrics.DNSTruncated).Reach(st.Truncated)
		r.Counter(metrics.DNSLimited).Reach(st.Limited)
		r.Counter(metrics.DNSUnknownRefused).Reach(st.UnknownRefused)
		r.Counter(metrics.DNSRecursorHits).Reach(st.Recursion.Hits)
		r.Counter(metrics.DNSRecursorFailed).Reach(st.Recursion.Failed)
		r.Counter(metrics.DNSRecursorLimited).Reach(st.Recursion.Busy)
		if s.deps.Transfer != nil {
			countTransfers(r, s.deps.Transfer.Counts())
		}
		s.count.top.Publish(r)
		s.count.steered.publish(r)
		s.live.Load().observer.Publish(r)
		for code, n := range st.Rcodes {
			if n > 0 {
				r.Counter(metrics.DNSResponses, metrics.Label{Name: "rcode", Value: rcodeName(code)}).Reach(n)
			}
		}
	})
}

// rcodeName returns the mnemonic for a response code, such as "NXDOMAIN".
func rcodeName(code int) string {
	if code == dns.RcodeBadVers { // the library's name for this number is BADSIG
		return "BADVERS"
	}
	return dns.RcodeToString[code]
}
