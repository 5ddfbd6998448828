package dnsserver

import (
	"crypto/rand"
	"encoding/hex"
	"net/netip"
	"slices"
	"time"

	"github.com/miekg/dns"

	"consul.internal/dnsserver/authdns"
	"consul.internal/dnsserver/limit"
	"consul.internal/dnsserver/recurse"
	"consul.internal/model/catalog"
)

// Guard limits replies to clients whose address may be forged, so that the server cannot be
// used to flood others. Clients that have proven their address, by a DNS cookie or over TCP,
// are exempt.
type Guard struct {
	MaxUDP  int            `hcl:"max_udp_size" doc:"maximum size in bytes of a UDP answer to a client without a DNS cookie; private addresses are exempt unless limit_exempt is set; 0 means no limit"`
	Rate    int            `hcl:"response_rate_limit" doc:"maximum number of answers per second for one name to one network, over UDP and without a DNS cookie; 0 means no limit"`
	Unknown int            `hcl:"unknown_name_limit" doc:"maximum number of distinct nonexistent names that one network may query per second; the excess is refused; 0 means no limit"`
	Exempt  []netip.Prefix `hcl:"limit_exempt" doc:"networks exempt from max_udp_size, response_rate_limit and unknown_name_limit; default is loopback"`
	Cookies string         `hcl:"cookies" doc:"which clients get DNS cookies: public (those with public addresses), all or none"`

	// CapPrivate applies MaxUDP to private addresses too. It is set if the operator has listed the exempt networks.
	CapPrivate bool
}

// Values of Guard.Cookies.
const (
	cookiesPublic = "public"
	cookiesAll    = "all"
	cookiesNone   = "none"
)

func DefaultGuard() Guard {
	return Guard{
		MaxUDP: 1232,  // avoids IP fragmentation (DNS Flag Day 2020)
		Rate:   10000, // more than one network needs for a single name, even without caching
		// Resolver search lists generate nonexistent names on every lookup, so a resolver shared by
		// many machines legitimately queries a few hundred distinct names.
		Unknown: 1000,
		Exempt:  Loopback(),
		Cookies: cookiesPublic,
	}
}

// Loopback returns the loopback prefixes, which no other machine can use as source address.
func Loopback() []netip.Prefix {
	return []netip.Prefix{netip.PrefixFrom(netip.AddrFrom4([4]byte{127}), 8), netip.PrefixFrom(netip.IPv6Loopback(), 128)}
}

func (g *Guard) validate(bad func(key, format string, args ...any)) {
	if g.MaxUDP != 0 && g.MaxUDP < authdns.PlainSize {
		bad("dns_config.max_udp_size",
			"dns_config.max_udp_size: %d is less than the %d bytes that every client accepts", g.MaxUDP, authdns.PlainSize)
	}
	if g.Rate < 0 {
		bad("dns_config.response_rate_limit", "dns_config.response_rate_limit: %d is negative; use 0 or more", g.Rate)
	}
	if g.Unknown < 0 {
		bad("dns_config.unknown_name_limit", "dns_config.unknown_name_limit: %d is negative; use 0 or more", g.Unknown)
	}
	if g.Cookies != cookiesPublic && g.Cookies != cookiesAll && g.Cookies != cookiesNone {
		bad("dns_config.cookies", "dns_config.cookies cannot be %q: use %s, %s or %s", g.Cookies, cookiesPublic, cookiesAll, cookiesNone)
	}
}

// trusts reports whether an address is exempt from all limits.
func (g *Guard) trusts(a netip.Addr) bool {
	for _, p := range g.Exempt {
		if p.Contains(a) {
			return true
		}
	}
	return false
}

// exempts reports whether a client is exempt from the anti-spoofing limits.
func (g *Guard) exempts(from client) bool { return from.tcp || g.trusts(from.addr) }

// guards holds the runtime state that enforces the limits in Guard.
type guards struct {
	cookies *limit.Cookies
	rates   *limit.Rates
	unknown *limit.UnknownNames
	private []netip.Prefix
}

const cookieSecretLen = 16

// NeedsCookieSecret reports whether clients of a shared address are likely to get cookies that no other agent accepts.
func (c *Config) NeedsCookieSecret() bool {
	g := guards{private: recurse.PrivateRanges()}
	return c.CookieSecret == "" && slices.ContainsFunc(c.Shared(), func(a netip.Addr) bool {
		return g.givesCookie(&c.Guard, limit.ClientLen, a)
	})
}

// newGuards returns guards with the configured cookie secret, or else a random one. A client that presents a cookie made
// with an earlier secret is issued a fresh cookie.
func newGuards(configured string) guards {
	var secret [cookieSecretLen]byte
	_, _ = rand.Read(secret[:])                      // never fails
	_, _ = hex.Decode(secret[:], []byte(configured)) // Validate has checked it
	return guards{limit.NewCookies(secret), limit.NewRates(), limit.NewUnknownNames(), recurse.PrivateRanges()}
}

// public reports whether an address is outside the private networks.
func (g *guards) public(a netip.Addr) bool {
	a = a.Unmap().WithZone("")
	return !slices.ContainsFunc(g.private, func(p netip.Prefix) bool { return p.Contains(a) })
}

// caps reports whether Guard.MaxUDP lowers the UDP size that a client advertised. It assumes that the client has not proven its
// address by a cookie or TCP.
func (g *guards) caps(cfg *Guard, size int, from netip.Addr) bool {
	return cfg.MaxUDP > 0 && size > cfg.MaxUDP && (cfg.CapPrivate || g.public(from))
}

// givesCookie reports whether the reply should carry a DNS cookie, given a query cookie of n bytes.
//
// By default, clients with private addresses get no cookie, because they may be forwarders such as dnsmasq, which pass cookies on.
// Once c-ares has seen a server cookie, it drops replies without one, including those from the forwarder's other upstreams. For the
// same reason, a client that already sends a server cookie must get a cookie back.
func (g *guards) givesCookie(cfg *Guard, n int, from netip.Addr) bool {
	if cfg.Cookies == cookiesPublic {
		return n > limit.ClientLen || g.public(from)
	}
	return cfg.Cookies == cookiesAll
}

func isCookie(o dns.EDNS0) bool { return o.Option() == dns.EDNS0COOKIE }

// verdict counts a reply against the rate limit and decides whether to send, truncate or drop
// it. The query name must be case-folded and in wire format.
func (g *guards) verdict(cfg *Guard, name []byte, rcode int, from netip.Addr, now time.Time) limit.Verdict {
	if cfg.Rate == 0 {
		return limit.Pass
	}
	if rcode == rcodeNameError || rcode == rcodeRefused { // clients can invent any number of such names
		name = nil // share one limit per network
	}
	return g.rates.Take(g.rates.Key(limit.Network(from), name), cfg.Rate, now)
}

// unknownExceeded records a query for a nonexistent name, case-folded and in wire format, and
// reports whether the client has exceeded Guard.Unknown.
func (g *guards) unknownExceeded(cfg *Guard, name []byte, trusted bool, from netip.Addr, now time.Time) bool {
	return cfg.Unknown > 0 && !trusted && !g.unknown.Take(limit.Network(from), name, cfg.Unknown, now)
}

// refuseUnknown turns a slow-path NXDOMAIN reply into REFUSED if the client has queried too
// many nonexistent names.
func (s *Server) refuseUnknown(req *request, r *dns.Msg) {
	cfg := &req.live.cfg.Guard
	if r.Rcode != dns.RcodeNameError {
		return
	}
	var name [maxQueryName]byte
	if !s.guards.unknownExceeded(cfg, packedName(r, &name), cfg.trusts(req.from.addr), req.from.addr, time.Now()) {
		return
	}
	s.count.unknownRefused.Add(1)
	r.Rcode, r.Authoritative, r.Truncated, r.AuthenticatedData = dns.RcodeRefused, false, false, false
	r.Answer, r.Ns, r.Extra = nil, nil, req.onlyOPT(0)
}

// packedName returns r's question name, case-folded and in wire format.
func packedName(r *dns.Msg, into *[maxQueryName]byte) []byte {
	n, err := dns.PackDomainName(catalog.Fold(r.Question[0].Name), into[:], 0, nil, false)
	if err != nil {
		return nil
	}
	return into[:n]
}

// maxCookie is the length of the longest cookie (RFC 7873, section 4).
const maxCookie = 40

// cookieOf returns the cookie in opt, or nil if there is none. It reports false if the cookie's
// length is invalid (RFC 7873, section 5.2.2).
func cookieOf(opt *dns.OPT) (cookie []byte, ok bool) {
	if opt == nil {
		return nil, true
	}
	for _, o := range opt.Option {
		if e, is := o.(*dns.EDNS0_COOKIE); is {
			b, err := hex.DecodeString(e.Cookie)
			n := len(b)
			return b, err == nil && (n == limit.ClientLen || (n >= 2*limit.ClientLen && n <= maxCookie))
		}
	}
	return nil, true
}

// apply reports whether the anti-spoofing limits apply to a client.
func (g *guards) apply(req *request) bool {
	if req.live.cfg.Guard.exempts(req.from) {
		return false
	}
	cookie, ok := cookieOf(req.opt)
	return !ok || !g.cookies.Valid(cookie, req.from.addr, time.Now())
}

// setCookie replaces the placeholder that replyOPT put in r with the real cookie.
func (g *guards) setCookie(req *request, r *dns.Msg) {
	came, _ := cookieOf(req.opt)
	own := r.IsEdns0()
	if len(came) == 0 || own == nil {
		return
	}
	i := slices.IndexFunc(own.Option, isCookie)
	if i < 0 {
		return
	}
	var out [limit.CookieLen]byte
	now := time.Now()
	g.cookies.Answer(&out, came, g.cookies.Valid(came, req.from.addr, now), req.from.addr, now)
	own.Option[i] = &dns.EDNS0_COOKIE{Code: dns.EDNS0COOKIE, Cookie: hex.EncodeToString(out[:])}
}

// blankCookie returns a placeholder with the length of a cookie.
func blankCookie() *dns.EDNS0_COOKIE {
	return &dns.EDNS0_COOKIE{Code: dns.EDNS0COOKIE, Cookie: hex.EncodeToString(make([]byte, limit.CookieLen))}
}

// limitRate applies the rate limit to a slow-path reply. It returns resp unchanged, a truncated
// reply, or an empty slice if the reply must be dropped.
func (s *Server) limitRate(req *request, r *dns.Msg, resp []byte) []byte {
	cfg := &req.live.cfg.Guard
	if !s.guards.apply(req) {
		return resp
	}
	var name [maxQueryName]byte
	switch s.guards.verdict(cfg, packedName(r, &name), r.Rcode, req.from.addr, time.Now()) {
	case limit.Drop:
		s.count.limited.Add(1)
		return resp[:0]
	case limit.Slip:
		s.count.limited.Add(1)
		own := r.IsEdns0()
		r.Answer, r.Ns, r.Extra, r.Truncated = nil, nil, nil, true
		if own != nil {
			r.Extra = []dns.RR{own}
		}
		if short, err := r.PackBuffer(req.out); err == nil {
			return short
		}
		return resp[:0]
	}
	return resp
}

// maxQueryName is a buffer size large enough for the longest name with every byte escaped.
const maxQueryName = 1024
