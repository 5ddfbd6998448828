package dnsserver

import (
	"bytes"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/dns"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"consul.internal/dnsserver/limit"
	"consul.internal/model/roster"
)

// asked returns the reply to a client, or nil if the server sends none.
func asked(t *testing.T, s *Server, from client, name string, cookie string) *dns.Msg {
	t.Helper()
	m := question(name, dns.TypeA)
	m.SetEdns0(4096, false)
	if cookie != "" {
		m.IsEdns0().Option = []dns.EDNS0{&dns.EDNS0_COOKIE{Code: dns.EDNS0COOKIE, Cookie: cookie}}
	}
	req, err := m.Pack()
	if err != nil {
		t.Fatal(err)
	}
	resp := s.respond(req, make([]byte, udpBuffer), from)
	if len(resp) == 0 {
		return nil
	}
	r := new(dns.Msg)
	if err := r.Unpack(bytes.Clone(resp)); err != nil {
		t.Fatal(err)
	}
	r.Compress = true
	return r
}

// cookieIn returns the cookie of a reply.
func cookieIn(r *dns.Msg) string {
	for _, o := range r.IsEdns0().Option {
		if c, is := o.(*dns.EDNS0_COOKIE); is {
			return c.Cookie
		}
	}
	return ""
}

// TestAmplification checks that only clients with a proven address get large replies;
// others get at most what passes every network.
func TestAmplification(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServer(t, webSource(100), nil)
		const half = "0102030405060708"
		for _, name := range []string{"web.service.consul.", "web.service.consul.", "wEb.service.any.consul."} {
			if name == "wEb.service.any.consul." {
				s.deps.Datacenters = roster.Of("dc1")
				s.live.Store(s.compile(s.live.Load().cfg, nil))
			}
			first := asked(t, s, client{addr: far}, name, half)
			cookie := cookieIn(first)
			if !first.Truncated || len(first.Answer) == 0 || len(first.Answer) >= 100 ||
				first.Len() > 1232 || len(cookie) != 2*limit.CookieLen || cookie[:16] != half {
				t.Fatalf("%s, a stranger: %d records, TC %v, cookie %q", name, len(first.Answer), first.Truncated, cookie)
			}
			for what, c := range map[string]struct {
				from   client
				cookie string
				whole  bool
			}{
				"no cookie":                      {client{addr: far}, "", false},
				"a cookie":                       {client{addr: far}, cookie, true},
				"the cookie of another":          {client{addr: far.Next()}, cookie, false},
				"a cookie of another server":     {client{addr: far}, half + "0100000000000000aabbccddeeff0011", false},
				"one of a form that is not ours": {client{addr: far}, half + "aabbccddeeff0011aabb", false},
				"TCP":                            {client{addr: far, tcp: true}, "", true},
				"loopback":                       {client{addr: local}, "", true},
			} {
				r := asked(t, s, c.from, name, c.cookie)
				if whole := len(r.Answer) == 100 && !r.Truncated; whole != c.whole || (!whole && r.Len() > 1232) {
					t.Errorf("%s, %s: %d records, TC %v", name, what, len(r.Answer), r.Truncated)
				}
				if (cookieIn(r) == "") != (c.cookie == "") {
					t.Errorf("%s, %s: cookie %q", name, what, cookieIn(r))
				}
			}
		}
		if r := asked(t, s, client{addr: far}, "web.service.consul.", "010203"); r.Rcode != dns.RcodeFormatError {
			t.Errorf("a cookie of no length: %v", r)
		}
		s.live.Load().cfg.Guard.MaxUDP = 0
		if r := asked(t, s, client{addr: far}, "web.service.consul.", ""); len(r.Answer) != 100 {
			t.Errorf("off: %d records", len(r.Answer))
		}
	})
}

// TestResponseRate checks that a network above its rate gets truncated replies and none
// in turns, and that other networks, other names and clients with a proven address are
// not affected.
func TestResponseRate(t *testing.T) {
	for _, name := range []string{"web.service.consul.", "0a000001.addr.consul.", "none.service.consul."} {
		synctest.Test(t, func(t *testing.T) {
			s := newServer(t, webSource(3), func(c *Config) { c.Guard.Rate = 10 })
			whole, short, none := 0, 0, 0
			for i := range 30 {
				from := client{addr: netip.AddrFrom4([4]byte{192, 0, 2, byte(i)})}
				switch r := asked(t, s, from, name, ""); {
				case r == nil:
					none++
				case r.Truncated && len(r.Answer)+len(r.Ns) == 0:
					short++
				default:
					whole++
				}
			}
			if whole != 10 || short != 10 || none != 10 || s.Stats().Limited != 20 {
				t.Errorf("%s: %d whole, %d truncated, %d not answered, %d counted", name, whole, short, none, s.Stats().Limited)
			}
			own := cookieIn(asked(t, s, client{addr: far, tcp: true}, name, "0102030405060708"))
			for what, r := range map[string]*dns.Msg{
				"another network":   asked(t, s, client{addr: netip.MustParseAddr("192.0.4.1")}, name, ""),
				"TCP":               asked(t, s, client{addr: far, tcp: true}, name, ""),
				"a cookie":          asked(t, s, client{addr: far}, name, own),
				"loopback":          asked(t, s, client{addr: local}, name, ""),
				"another name":      asked(t, s, client{addr: far}, "service.consul.", ""),
				"another name, too": asked(t, s, client{addr: far}, "foo.node.consul.", ""),
			} {
				if (r == nil || r.Truncated) && !(name == "none.service.consul." && what == "another name, too") {
					t.Errorf("%s, %s: reply = %v, want one that is not truncated", name, what, r)
				}
			}
		})
	}
}

// bothPaths has a name that the fast path answers from its second query on, and one that it never answers.
var bothPaths = []string{"web.service.consul.", "web.service.consul.", "web.service.all.consul."}

// largeServer returns a server with 120 instances of web, and its warnings.
func largeServer(t *testing.T, change func(*Guard)) (*Server, *observer.ObservedLogs) {
	cfg := DefaultConfig()
	change(&cfg.Guard)
	core, logs := observer.New(zap.WarnLevel)
	s, err := New(cfg, withStubs(Deps{Source: webSource(120), Logger: zap.New(core)}))
	if err != nil {
		t.Fatal(err)
	}
	return s, logs
}

// TestPrivateSize checks that by default only clients with public addresses get less than the size that they accept.
func TestPrivateSize(t *testing.T) {
	for _, capPrivate := range []bool{false, true} {
		s, _ := largeServer(t, func(g *Guard) { g.CapPrivate = capPrivate })
		for addr, public := range map[string]bool{
			"10.1.2.3": false, "172.17.0.2": false, "192.168.1.1": false, "100.64.0.1": false, "fd00::1": false,
			"fe80::1%eth0": false, "::ffff:10.0.0.1": false, "172.32.0.1": true, "192.0.2.1": true, "2001:db8::1": true,
		} {
			for _, name := range bothPaths {
				r := asked(t, s, client{addr: netip.MustParseAddr(addr)}, name, "")
				if cut := public || capPrivate; r.Truncated != cut || (len(r.Answer) < 120) != cut {
					t.Errorf("%s from %s, CapPrivate %v: %d records, TC %v", name, addr, capPrivate, len(r.Answer), r.Truncated)
				}
			}
		}
	}
}

// TestCutLogged checks that a client whose answers are often truncated is named once in a period, and no other.
func TestCutLogged(t *testing.T) {
	for _, name := range bothPaths[1:] {
		synctest.Test(t, func(t *testing.T) {
			s, logs := largeServer(t, func(*Guard) {})
			for range 2 {
				for i := range 5 * cutsToLog {
					asked(t, s, client{addr: far}, name, "")
					asked(t, s, client{addr: private}, name, "")
					asked(t, s, client{addr: netip.AddrFrom4([4]byte{198, 51, 100, byte(i)})}, name, "")
					asked(t, s, client{addr: far.Next()}, "node-aa.node.consul.", "")
				}
				lines := logs.TakeAll()
				if len(lines) != 1 || lines[0].ContextMap()["client"] != far.String() || !strings.Contains(lines[0].Message, "max_udp_size") {
					t.Errorf("%s: log = %v, want one line that names the client and max_udp_size", name, lines)
				}
				time.Sleep(cutPeriod)
			}
			for i := range 256 * cutsToLog {
				asked(t, s, client{addr: netip.AddrFrom4([4]byte{198, 51, 100, byte(i)})}, name, "")
			}
			if logs.Len() != cutClients {
				t.Errorf("%s: %d lines for many clients", name, logs.Len())
			}
		})
	}
}

// TestCutAllocates checks that counting truncated answers allocates nothing on the fast path.
func TestCutAllocates(t *testing.T) {
	s, _ := largeServer(t, func(*Guard) {})
	req, err := withEDNS(question("web.service.consul.", dns.TypeA), 4096, false).Pack()
	if err != nil {
		t.Fatal(err)
	}
	for range cutsToLog {
		s.respond(req, make([]byte, udpBuffer), client{addr: far})
	}
	if n := fastAllocs(t, s, req, far); n != 0 {
		t.Errorf("%v allocations", n)
	}
}

// TestWhoGetsCookies checks each value of dns_config.cookies.
func TestWhoGetsCookies(t *testing.T) {
	const half, whole = "0102030405060708", "01020304050607080100000000000000aabbccddeeff0011"
	for _, tt := range []struct {
		key    string
		from   netip.Addr
		cookie string
		want   bool
	}{
		{cookiesPublic, local, half, false},
		{cookiesPublic, private, half, false},
		{cookiesPublic, private, whole, true},
		{cookiesPublic, far, half, true},
		{cookiesAll, local, half, true},
		{cookiesAll, private, half, true},
		{cookiesNone, far, half, false},
		{cookiesNone, far, whole, false},
	} {
		s, _ := largeServer(t, func(g *Guard) { g.Cookies = tt.key })
		for _, name := range append([]string{"none.service.consul.", "example.com."}, bothPaths...) {
			for _, tcp := range []bool{false, true} {
				if got := cookieIn(asked(t, s, client{addr: tt.from, tcp: tcp}, name, tt.cookie)); (got != "") != tt.want {
					t.Errorf("%+v, %s, TCP %v: cookie %q", tt, name, tcp, got)
				}
			}
		}
	}
}
