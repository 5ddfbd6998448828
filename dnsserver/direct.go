package dnsserver

import (
	"bytes"
	"net/netip"

	"github.com/miekg/dns"

	"consul.internal/dnsserver/authdns"
	"consul.internal/dnsserver/observe"
	"consul.internal/model/dnszone"
	"consul.internal/steer"
)

// Direct answers queries that do not arrive at the server's own sockets, such as DNS over
// HTTPS.
type Direct struct {
	s       *Server
	assumed Assumption
}

func NewDirect(s *Server) Direct { return Direct{s: s} }

// ClientAt returns the location of the client with address from, according to the client networks.
func (d Direct) ClientAt(from netip.Addr) steer.Client { return d.s.current().zone.ClientAt(from) }

// Parse splits name into its components, such as service, tag and datacenter, using the agent's configured domains.
func (d Direct) Parse(name string) authdns.Name { return d.s.live.Load().zone.Parse(dns.Fqdn(name)) }

// ForwardZones returns dns_config.forward_zones, or nil.
func (d Direct) ForwardZones() *dnszone.List { return d.s.live.Load().zone.InFile() }

// OnlyPassing returns dns_config.only_passing.
func (d Direct) OnlyPassing() bool { return d.s.live.Load().cfg.OnlyPassing }

// Message answers a query as if it had arrived over TCP. It returns the reply and how many
// seconds the client may cache it (RFC 8484, section 5.1). The reply is nil if the message is
// not a query or the server is closing.
func (d Direct) Message(query []byte, from netip.Addr) (reply []byte, ttl uint32) {
	s := d.s
	if len(query) > maxTCPQuery || !s.begin() {
		return nil, 0
	}
	defer s.queries.Done()
	out := s.largeBufs.Get().(*[]byte)
	defer s.largeBufs.Put(out)
	reply = bytes.Clone(s.observe(s.respond, true, query, *out, client{
		addr: from.Unmap(), protocol: observe.HTTPS, tcp: true, encrypted: true,
	}))
	var m dns.Msg
	if reply == nil || m.Unpack(reply) != nil {
		return reply, 0
	}
	return reply, leastTTL(&m)
}

// begin registers a query that Close has to wait for. It reports false if the server is
// closing.
func (s *Server) begin() bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if s.closing {
		return false
	}
	s.queries.Add(1)
	return true
}

// leastTTL returns how long a reply may be cached: the smallest TTL of its records, and for a
// negative reply at most the minimum TTL of the SOA record (RFC 2308, section 5). Failures and
// empty replies are not cached.
func leastTTL(m *dns.Msg) uint32 {
	rrs := m.Answer
	if len(rrs) == 0 {
		rrs = m.Ns
	}
	if len(rrs) == 0 || (m.Rcode != dns.RcodeSuccess && m.Rcode != dns.RcodeNameError) {
		return 0
	}
	least := uint32(1<<31 - 1)
	for _, rr := range rrs {
		least = min(least, rr.Header().Ttl)
		if soa, is := rr.(*dns.SOA); is && len(m.Answer) == 0 {
			least = min(least, soa.Minttl)
		}
	}
	return least
}
