package recurse

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/miekg/dns"

	"consul.internal/model/catalog"
	"consul.internal/model/dnszone"
)

// Query describes a client query to be forwarded to the upstreams.
type Query struct {
	Question dns.Question      // the client's question, with the name's case preserved
	RD       bool              // recursion desired; if false, the cache is bypassed
	CD       bool              // checking disabled
	DO       bool              // DNSSEC records are wanted
	Subnet   *dns.EDNS0_SUBNET // EDNS client subnet; optional
	TCP      bool              // try TCP first
	InOrder  bool              // keep the server's order of addresses
	Route    Route             // the servers to ask
	Client   netip.Addr        // the client's address
	OnWait   func()            // optional; called before the query waits for an upstream, possibly concurrently

	verbatim []byte // the raw message given to Recursor.PassThrough
}

// ednsSize is the UDP size advertised to upstreams, chosen to avoid IP fragmentation (DNS Flag
// Day 2020). Larger answers are fetched over TCP.
const ednsSize = 1232

// message returns the message for an upstream, with the given spelling of the name.
func (q *Query) message(id uint16, spelled string, edns bool) *dns.Msg {
	m := &dns.Msg{}
	m.Id = id
	m.RecursionDesired, m.CheckingDisabled = q.RD, q.CD
	m.AuthenticatedData = true // ask for the AD flag; whether the client gets it depends on its query (RFC 6840, section 5.7)
	m.Question = []dns.Question{{Name: spelled, Qtype: q.Question.Qtype, Qclass: q.Question.Qclass}}
	if !edns {
		return m
	}
	opt := &dns.OPT{Hdr: dns.RR_Header{Name: ".", Rrtype: dns.TypeOPT}}
	opt.SetUDPSize(ednsSize)
	if q.DO {
		opt.SetDo()
	}
	if s := q.Subnet; s != nil {
		opt.Option = append(opt.Option, &dns.EDNS0_SUBNET{
			Code: dns.EDNS0SUBNET, Family: s.Family, SourceNetmask: s.SourceNetmask, Address: s.Address,
		})
	}
	m.Extra = []dns.RR{opt}
	return m
}

// canonical normalizes the escape sequences in name to the form that dns.Msg uses.
func canonical(name string) string {
	if !strings.Contains(name, `\`) {
		return name
	}
	var buf [256]byte
	n, err := dns.PackDomainName(name, buf[:], 0, nil, false)
	if err != nil {
		return name
	}
	out, _, err := dns.UnpackDomainName(buf[:n], 0)
	if err != nil {
		return name
	}
	return out
}

// randomizeCase returns name with each letter's case randomized (draft-vixie-dnsext-dns0x20),
// and the number of letters. The random spelling makes replies harder to forge and identifies
// looping queries.
func randomizeCase(name string, coin func() bool) (spelled string, letters int) {
	b := []byte(name)
	upper := 0
	for i := 0; i < len(b); i++ {
		c := b[i]
		if c == '\\' { // keep escape sequences
			i++
			if i < len(b) && '0' <= b[i] && b[i] <= '9' {
				i += 2
			}
			continue
		}
		if lower := c | 0x20; 'a' <= lower && lower <= 'z' {
			letters++
			b[i] = lower
			if coin() {
				b[i] = lower &^ 0x20
				upper++
			}
		}
	}
	return string(b), letters
}

// answers reports whether m is a reply to the given query, and whether it preserves the case of
// the query name.
func answers(m, ask *dns.Msg) (ok, exact bool) {
	if !m.Response || m.Id != ask.Id || m.Opcode != dns.OpcodeQuery {
		return false, false
	}
	if len(m.Question) == 0 {
		// Servers that cannot parse a query reply without the question.
		return !final(m), true
	}
	if len(m.Question) != 1 {
		return false, false
	}
	got, want := m.Question[0], ask.Question[0]
	if got.Qtype != want.Qtype || got.Qclass != want.Qclass || !catalog.EqualFold(got.Name, want.Name) || isForOtherSubnet(m, ask) {
		return false, false
	}
	return true, got.Name == want.Name
}

// final reports whether m is definitive, so no other upstream need be tried. YXDOMAIN says that a DNAME record makes the name too
// long (RFC 6672, section 2.2).
func final(m *dns.Msg) bool {
	return m.Rcode == dns.RcodeSuccess || m.Rcode == dns.RcodeNameError || m.Rcode == dns.RcodeYXDomain
}

var errReferral = errors.New("the server refers to other servers instead of resolving the name: allow this agent to use its recursion")

// unusable returns an error if the reply m is unusable, so that the next upstream must be tried. A referral is usable only if the
// query did not have the RD flag.
func unusable(m *dns.Msg, rd bool) error {
	has := func(t uint16) bool {
		return slices.ContainsFunc(m.Ns, func(rr dns.RR) bool { return rr.Header().Rrtype == t })
	}
	noAnswer := m.Rcode == dns.RcodeSuccess && len(m.Answer) == 0 && !m.Authoritative
	switch {
	case !final(m):
		return fmt.Errorf("the server answered %s", cmp.Or(dns.RcodeToString[m.Rcode], strconv.Itoa(m.Rcode)))
	case rd && noAnswer && has(dns.TypeNS) && !has(dns.TypeSOA):
		return errReferral // RFC 2308, section 2.2
	}
	return nil
}

var errOtherNames = fmt.Errorf("%w: it has only records of other names", errUnreadable)

// answersOthers reports whether m has answer records, but only for names other than name. A DNAME record of an ancestor counts as a
// record for name.
func answersOthers(m *dns.Msg, name string) bool {
	return len(m.Answer) > 0 && !slices.ContainsFunc(m.Answer, func(rr dns.RR) bool {
		h := rr.Header()
		return catalog.EqualFold(h.Name, name) || (h.Rrtype == dns.TypeDNAME && dns.IsSubDomain(h.Name, name))
	})
}

// hasData reports whether m has records of the type that was asked for.
func hasData(m *dns.Msg, qtype uint16) bool {
	return m.Rcode == dns.RcodeSuccess && slices.ContainsFunc(m.Answer, func(rr dns.RR) bool {
		return rr.Header().Rrtype == qtype || qtype == dns.TypeANY
	})
}

// badEDNS reports whether a server rejected the query because of its OPT record.
func badEDNS(m *dns.Msg) bool {
	switch m.Rcode {
	case dns.RcodeFormatError, dns.RcodeNotImplemented:
		return m.IsEdns0() == nil
	case dns.RcodeBadVers:
		return true
	}
	return false
}

// maxWireTTL is the largest valid TTL. Larger values count as 0 (RFC 2181, section 8).
const maxWireTTL = 1<<31 - 1

func ttlOf(h *dns.RR_Header) uint32 {
	if h.Ttl > maxWireTTL {
		return 0
	}
	return h.Ttl
}

// lifetime returns how long an answer may be cached; 0 means not at all.
func lifetime(m *dns.Msg, cfg *Config) time.Duration {
	if m.Truncated || !final(m) || m.Rcode == dns.RcodeYXDomain || len(m.Question) != 1 {
		return 0
	}
	qtype := m.Question[0].Qtype
	positive := m.Rcode == dns.RcodeSuccess && slices.ContainsFunc(m.Answer, func(rr dns.RR) bool {
		return rr.Header().Rrtype == qtype || qtype == dns.TypeANY
	})
	least := uint32(maxWireTTL)
	if positive {
		each(m, func(rr dns.RR) { least = min(least, ttlOf(rr.Header())) })
		return min(time.Duration(least)*time.Second, cfg.MaxTTL)
	}
	// Negative answers are cached as long as the SOA record says, and not at all without one
	// (RFC 2308, section 5).
	found := false
	for _, rr := range m.Ns {
		if soa, ok := rr.(*dns.SOA); ok {
			found = true
			least = min(least, ttlOf(&soa.Hdr), soa.Minttl)
		}
	}
	if !found {
		return 0
	}
	for _, rr := range m.Answer {
		least = min(least, ttlOf(rr.Header()))
	}
	return min(time.Duration(least)*time.Second, cfg.Limits.MaxNegative, cfg.MaxTTL)
}

// reduceTTLs subtracts the seconds that m has spent in an HTTP cache from its TTLs (RFC 8484, section 5.1).
func reduceTTLs(m *dns.Msg, age uint32) {
	if age == 0 {
		return
	}
	for _, rr := range m.Ns {
		if soa, ok := rr.(*dns.SOA); ok { // a negative answer lasts for the lower of the two
			soa.Hdr.Ttl = min(ttlOf(&soa.Hdr), soa.Minttl)
		}
	}
	each(m, func(rr dns.RR) {
		ttl := ttlOf(rr.Header())
		rr.Header().Ttl = ttl - min(age, ttl)
	})
}

// wireTTL converts a duration to a TTL.
func wireTTL(d time.Duration) uint32 { return uint32(min(d/time.Second, maxWireTTL)) }

// each calls f for each record except OPT.
func each(m *dns.Msg, f func(dns.RR)) {
	for _, section := range [][]dns.RR{m.Answer, m.Ns, m.Extra} {
		for _, rr := range section {
			if rr.Header().Rrtype != dns.TypeOPT {
				f(rr)
			}
		}
	}
}

// strip removes the hop-by-hop records (OPT, TSIG and SIG(0)) from m and returns the OPT record.
func strip(m *dns.Msg) *dns.OPT {
	opt := m.IsEdns0()
	m.Extra = slices.DeleteFunc(m.Extra, func(rr dns.RR) bool {
		t := rr.Header().Rrtype
		return t == dns.TypeOPT || t == dns.TypeTSIG || (t == dns.TypeSIG && rr.Header().Name == ".")
	})
	return opt
}

// restoreCase undoes case randomization in m, restoring the client's spelling of the query name
// and its suffixes.
func restoreCase(m *dns.Msg, name string) {
	r := caseRestorer{from: m.Question[0].Name, to: name}
	each(m, func(rr dns.RR) {
		h := rr.Header()
		h.Name = r.name(h.Name)
		switch rr := rr.(type) {
		case *dns.CNAME:
			rr.Target = r.name(rr.Target)
		case *dns.DNAME:
			rr.Target = r.name(rr.Target)
		case *dns.NS:
			rr.Ns = r.name(rr.Ns)
		case *dns.PTR:
			rr.Ptr = r.name(rr.Ptr)
		case *dns.MX:
			rr.Mx = r.name(rr.Mx)
		case *dns.SRV:
			rr.Target = r.name(rr.Target)
		case *dns.SOA:
			rr.Ns, rr.Mbox = r.name(rr.Ns), r.name(rr.Mbox)
		}
	})
	m.Question[0].Name = name
}

// caseRestorer rewrites name suffixes from the randomized spelling back to the client's.
type caseRestorer struct{ from, to string }

func (s *caseRestorer) name(name string) string {
	if len(s.from) != len(s.to) {
		return name
	}
	if catalog.EqualFold(name, s.from) { // the name of the query gets the client's case, whatever case the upstream used
		return s.to
	}
	for suffix := range dnszone.Upwards(name) {
		if dnszone.Within(s.from, suffix) {
			return name[:len(name)-len(suffix)] + s.to[len(s.to)-len(suffix):]
		}
	}
	return name
}
