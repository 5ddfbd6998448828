package dnsserver

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/miekg/dns"

	"consul.internal/dnsserver/authdns"
	"consul.internal/dnsserver/recurse"
	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/model/changefeed"
	upstreams "consul.internal/model/upstream"
	"consul.internal/test/harness"
	"consul.internal/view"
)

// testUpstream is a DNS server on loopback with a few names.
type testUpstream struct {
	addr netip.AddrPort

	mu    sync.Mutex
	ports map[string]bool // source ports of the queries
	seen  []*dns.Msg
}

func (u *testUpstream) questions() int {
	u.mu.Lock()
	defer u.mu.Unlock()
	return len(u.seen)
}

// startUpstream serves records over UDP and TCP. Names that begin with "big" are
// truncated over UDP; those that begin with "fail" are SERVFAIL.
func startUpstream(t testing.TB, records ...string) *testUpstream {
	t.Helper()
	u := &testUpstream{ports: map[string]bool{}}
	var rrs []dns.RR
	for _, text := range records {
		rr, err := dns.NewRR(text)
		if err != nil {
			t.Fatal(err)
		}
		rrs = append(rrs, rr)
	}
	handler := dns.HandlerFunc(func(w dns.ResponseWriter, q *dns.Msg) {
		u.mu.Lock()
		u.ports[w.RemoteAddr().String()] = true
		u.seen = append(u.seen, q)
		u.mu.Unlock()
		m := new(dns.Msg)
		m.SetReply(q)
		m.RecursionAvailable, m.Compress = true, true
		name := q.Question[0].Name
		_, udp := w.RemoteAddr().(*net.UDPAddr)
		switch folded := catalog.Fold(name); {
		case strings.HasPrefix(folded, "fail"):
			m.Rcode = dns.RcodeServerFailure
		case strings.HasPrefix(folded, "big") && udp:
			m.Truncated = true
		default:
			m.Answer = answersOf(rrs, name, q.Question[0].Qtype)
			if len(m.Answer) == 0 {
				m.Rcode = dns.RcodeNameError
			}
		}
		if o := q.IsEdns0(); o != nil {
			m.SetEdns0(1400, o.Do())
			if e := recurse.SubnetOf(o); e != nil {
				scoped := *e
				scoped.SourceScope = 20
				m.IsEdns0().Option = append(m.IsEdns0().Option, &scoped)
			}
		}
		_ = w.WriteMsg(m)
	})
	l, err := net.Listen("tcp4", "127.0.0.1:"+harness.Port(t))
	if err != nil {
		t.Fatal(err)
	}
	u.addr = l.Addr().(*net.TCPAddr).AddrPort()
	p, err := net.ListenPacket("udp4", u.addr.String())
	if err != nil {
		t.Fatal(err)
	}
	var done sync.WaitGroup
	for _, s := range []*dns.Server{{Listener: l, Handler: handler}, {PacketConn: p, Handler: handler}} {
		ready := make(chan struct{})
		s.NotifyStartedFunc = func() { close(ready) }
		s.MsgAcceptFunc = func(dns.Header) dns.MsgAcceptAction { return dns.MsgAccept }
		done.Go(func() { _ = s.ActivateAndServe() })
		<-ready
		t.Cleanup(func() { _ = s.Shutdown() })
	}
	t.Cleanup(func() { // cleanups run in reverse order
		_ = l.Close()
		_ = p.Close()
		done.Wait()
	})
	return u
}

func answersOf(rrs []dns.RR, name string, qtype uint16) (out []dns.RR) {
	target := name
	for range 10 {
		next := ""
		for _, rr := range rrs {
			h := rr.Header()
			if !catalog.EqualFold(h.Name, target) || (h.Rrtype != qtype && h.Rrtype != dns.TypeCNAME) {
				continue
			}
			rr = dns.Copy(rr)
			if target == name {
				rr.Header().Name = name
			}
			if c, ok := rr.(*dns.CNAME); ok {
				next = c.Target
			}
			out = append(out, rr)
		}
		target = next
		if next == "" {
			break
		}
	}
	return out
}

func recursing(t testing.TB, u *testUpstream, src *testSource) *Server {
	s := newServer(t, src, func(c *Config) { c.Recursion.Upstreams = recursors(u.addr) })
	t.Cleanup(func() { _ = s.Close() })
	return s
}

func askAs(t testing.TB, s *Server, m *dns.Msg, addr string, tcp bool) (*dns.Msg, []byte) {
	t.Helper()
	b, err := m.Pack()
	if err != nil {
		t.Fatal(err)
	}
	resp := s.respond(b, make([]byte, udpBuffer), client{addr: netip.MustParseAddr(addr), tcp: tcp})
	r := new(dns.Msg)
	if err := r.Unpack(resp); err != nil {
		t.Fatal(err)
	}
	if r.Id != m.Id || r.Question[0] != m.Question[0] || r.RecursionDesired != m.RecursionDesired {
		t.Errorf("reply %v to %v", r, m)
	}
	return r, resp
}

func withEDNS(m *dns.Msg, size uint16, do bool) *dns.Msg { m.SetEdns0(size, do); return m }

// TestStrangers checks whose queries are forwarded, and how clients see that.
func TestStrangers(t *testing.T) {
	u := startUpstream(t, "x.example.com. 60 IN A 192.0.2.1")
	s := recursing(t, u, webSource(1))
	off := newServer(t, webSource(1), nil)
	for _, tt := range []struct {
		s     *Server
		name  string
		addr  string
		rcode int
		ra    bool
	}{
		{s, "x.example.com.", "127.0.0.1", 0, true},
		{s, "x.example.com.", "10.1.1.1", 0, true},
		{s, "x.example.com.", "8.8.8.8", dns.RcodeRefused, false},
		{s, "x.example.com.", "2001:db8::1", dns.RcodeRefused, false},
		{s, "9.9.9.9.in-addr.arpa.", "10.1.1.1", dns.RcodeNameError, true},
		{s, "9.9.9.9.in-addr.arpa.", "8.8.8.8", dns.RcodeNameError, false},
		{s, "web.service.consul.", "10.1.1.1", 0, true},
		{s, "web.service.consul.", "8.8.8.8", 0, false},
		{s, "nosuch.service.consul.", "10.1.1.1", dns.RcodeNameError, true},
		{off, "x.example.com.", "127.0.0.1", dns.RcodeRefused, false},
		{off, "web.service.consul.", "127.0.0.1", 0, false},
	} {
		for _, tcp := range []bool{false, true} {
			r, _ := askAs(t, tt.s, withEDNS(question(tt.name, dns.TypeA), 1232, false), tt.addr, tcp)
			if r.Rcode != tt.rcode || r.RecursionAvailable != tt.ra || r.IsEdns0() == nil {
				t.Errorf("%s for %s, TCP %v: %v", tt.name, tt.addr, tcp, r)
			}
			want := uint16(0)
			if tt.s == s && tt.rcode == dns.RcodeRefused {
				want = dns.ExtendedErrorCodeProhibited
			}
			if got := extended(r); got != want {
				t.Errorf("%s for %s: Extended DNS Error %d", tt.name, tt.addr, got)
			}
		}
	}
	// One query for x.example.com, and two for the reverse name, whose reply must not
	// be cached. Both are repeated in lower case.
	if n := u.questions(); n != 5 {
		t.Errorf("%d questions were forwarded", n)
	}
}

// TestForward checks forwarding over sockets: each query has a new source port, TCP is
// used for TCP, and replies have the size and EDNS that the client accepts.
func TestForward(t *testing.T) {
	records := []string{"Mixed.example.com. 60 IN CNAME long.example.com.", "long.example.com. 60 IN MX 10 m.example.net.",
		"big1.example.com. 60 IN A 192.0.2.9"}
	for i := range 60 {
		records = append(records, fmt.Sprintf("long.example.com. 60 IN A 192.0.2.%d", i), fmt.Sprintf("big2.example.com. 60 IN A 192.0.2.%d", i))
	}
	u := startUpstream(t, records...)
	s := recursing(t, u, webSource(1))

	r, _ := askAs(t, s, question("mIxEd.eXample.com.", dns.TypeMX), "127.0.0.1", false)
	if len(r.Answer) != 2 || r.Answer[0].Header().Name != "mIxEd.eXample.com." || r.Answer[0].(*dns.CNAME).Target != "long.example.com." ||
		r.Authoritative || r.IsEdns0() != nil {
		t.Errorf("got %v", r)
	}
	// 60 addresses: truncated for 512 bytes, complete for larger sizes and over TCP.
	r, wire := askAs(t, s, question("long.example.com.", dns.TypeA), "127.0.0.1", false)
	if !r.Truncated || len(wire) > 512 || len(r.Answer) < 20 {
		t.Errorf("%d bytes, %d answers, TC %v", len(wire), len(r.Answer), r.Truncated)
	}
	r, wire = askAs(t, s, withEDNS(question("long.example.com.", dns.TypeA), 1232, true), "127.0.0.1", false)
	if r.Truncated || len(wire) > 1232 || len(r.Answer) != 60 || r.IsEdns0().UDPSize() != 1400 || !r.IsEdns0().Do() {
		t.Errorf("%d bytes, %v", len(wire), r)
	}
	r, _ = askAs(t, s, question("long.example.com.", dns.TypeA), "127.0.0.1", true)
	if r.Truncated || len(r.Answer) != 60 {
		t.Errorf("over TCP: %d answers", len(r.Answer))
	}
	// A reply that the upstream truncates is passed on to clients with 512 bytes, and
	// fetched over TCP for others.
	r, _ = askAs(t, s, question("big1.example.com.", dns.TypeA), "127.0.0.1", false)
	if !r.Truncated || len(r.Answer) != 0 {
		t.Errorf("got %v", r)
	}
	r, _ = askAs(t, s, withEDNS(question("big2.example.com.", dns.TypeA), 1232, false), "127.0.0.1", false)
	if r.Truncated || len(r.Answer) != 60 {
		t.Errorf("got %v", r)
	}
	r, _ = askAs(t, s, withEDNS(question("big2.example.com.", dns.TypeA), 800, false), "127.0.0.1", false)
	if !r.Truncated || len(r.Answer) == 0 {
		t.Errorf("got %v", r)
	}
	m := withEDNS(question("long.example.com.", dns.TypeA), 1232, false)
	m.IsEdns0().Option = append(m.IsEdns0().Option, &dns.EDNS0_SUBNET{Code: dns.EDNS0SUBNET, Family: 1, SourceNetmask: 24, Address: net.IP{198, 51, 100, 0}})
	r, _ = askAs(t, s, m, "127.0.0.1", false)
	if e := recurse.SubnetOf(r.IsEdns0()); e == nil || e.SourceScope != 20 || e.SourceNetmask != 24 {
		t.Errorf("client subnet %v", e)
	}
	for _, q := range []uint16{dns.TypeAXFR, dns.TypeIXFR, dns.TypeTKEY, dns.TypeNone} {
		if r, _ := askAs(t, s, question("long.example.com.", q), "127.0.0.1", true); r.Rcode != dns.RcodeNotImplemented {
			t.Errorf("reply to type %s = %v, want NOTIMP", dns.Type(q), r)
		}
	}
	r, _ = askAs(t, s, withEDNS(question("fail.example.com.", dns.TypeA), 1232, false), "127.0.0.1", false)
	if r.Rcode != dns.RcodeServerFailure || !r.RecursionAvailable || r.IsEdns0() == nil || extended(r) != 0 {
		t.Errorf("got %v", r)
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	if st := s.Stats().Recursion; len(u.ports) < 5 || (uint64(len(u.seen)) != st.Sent && uint64(len(u.seen)) != st.Sent-st.Truncated) {
		t.Errorf("from %d ports, %d messages, %+v", len(u.ports), len(u.seen), st)
	}
}

// aliasSource has services and a node whose addresses are host names outside the
// domain.
func aliasSource() *testSource {
	d := view.NewDirectory()
	b := changefeed.Batch{Index: 7, Reset: true}
	add := func(node, nodeAddr, service, addr string) {
		n := &catalog.Node{Name: node, Address: nodeAddr, Meta: map[string]string{"k": "v"}}
		b.Changes = append(b.Changes, changefeed.Change{Op: changefeed.NodeSet, Node: n})
		if service != "" {
			b.Changes = append(b.Changes, changefeed.Change{Op: changefeed.InstanceSet, Instance: &catalog.Instance{Node: n,
				Service: &catalog.Service{ID: service, Name: service, Address: addr, Port: 80, Weights: catalog.DefaultWeights}}})
		}
	}
	add("n1", "10.0.0.1", "ext", "www.example.com")
	add("n2", "10.0.0.2", "ext6", "six.example.com")
	add("n3", "host.example.com", "", "")
	add("n4", "10.0.0.4", "via", "ext.service.consul")
	add("n5", "10.0.0.5", "many", "many.example.com")
	add("n6", "10.0.0.6", "gone", "gone.example.com")
	add("n8", "10.0.0.8", "long", "a0.example.com")
	add("n7", "10.0.0.7", "toarpa", "1.0.0.10.in-addr.arpa")
	d.Apply(b)
	d.SetReady()
	return &testSource{Local: view.NewLocal("dc1", d)}
}

// TestFollow checks that aliases to names outside the domain are resolved.
func TestFollow(t *testing.T) {
	records := []string{"www.example.com. 120 IN CNAME web.example.com.", "web.example.com. 300 IN A 192.0.2.1",
		"six.example.com. 60 IN AAAA 2001:db8::6", "host.example.com. 33 IN A 192.0.2.3", "host.example.com. 33 IN AAAA 2001:db8::3"}
	for i := range 12 {
		records = append(records, fmt.Sprintf("many.example.com. 20 IN A 192.0.2.%d", 100+i))
	}
	long := []string{"long.service.consul. 0 CNAME a0.example.com."} // all aliases lead to one address
	for i := range 7 {
		records = append(records, fmt.Sprintf("a%d.example.com. 60 IN CNAME a%d.example.com.", i, i+1))
		long = append(long, fmt.Sprintf("a%d.example.com. 0 CNAME a%d.example.com.", i, i+1))
	}
	records, long = append(records, "a7.example.com. 60 IN A 192.0.2.7"), append(long, "a7.example.com. 0 A 192.0.2.7")
	u := startUpstream(t, records...)
	s := recursing(t, u, aliasSource())
	if err := s.Reload(func() Config { c := s.live.Load().cfg; c.NodeTTL = 8e9; return c }()); err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct {
		name   string
		qtype  uint16
		tcp    bool
		edns   bool
		answer []string
		extra  int
	}{
		{"ext.service.consul.", dns.TypeA, false, false,
			[]string{"ext.service.consul. 0 CNAME www.example.com.", "www.example.com. 0 CNAME web.example.com.", "web.example.com. 0 A 192.0.2.1"}, 0},
		{"ext.service.consul.", dns.TypeANY, false, false,
			[]string{"ext.service.consul. 0 CNAME www.example.com.", "www.example.com. 0 CNAME web.example.com.", "web.example.com. 0 A 192.0.2.1"}, 0},
		{"ext.service.consul.", dns.TypeMX, false, false, []string{"ext.service.consul. 0 CNAME www.example.com."}, 0},
		{"ext6.service.consul.", dns.TypeAAAA, false, false,
			[]string{"ext6.service.consul. 0 CNAME six.example.com.", "six.example.com. 0 AAAA 2001:db8::6"}, 0},
		{"ext6.service.consul.", dns.TypeA, false, false, []string{"ext6.service.consul. 0 CNAME six.example.com."}, 0},
		{"n3.node.consul.", dns.TypeA, false, true, []string{"n3.node.consul. 8 CNAME host.example.com.", "host.example.com. 33 A 192.0.2.3"}, 1},
		{"n3.node.consul.", dns.TypeANY, true, true,
			[]string{"n3.node.consul. 8 CNAME host.example.com.", "host.example.com. 33 A 192.0.2.3", "n3.node.consul. 8 TXT \"k=v\""}, 0},
		{"via.service.consul.", dns.TypeA, true, false,
			[]string{"via.service.consul. 0 CNAME ext.service.consul.", "ext.service.consul. 0 CNAME www.example.com.",
				"www.example.com. 0 CNAME web.example.com.", "web.example.com. 0 A 192.0.2.1"}, 0},
		{"long.service.consul.", dns.TypeA, false, false, long, 0},
		{"via.service.consul.", dns.TypeA, false, false,
			[]string{"via.service.consul. 0 CNAME ext.service.consul.", "ext.service.consul. 0 CNAME www.example.com.",
				"www.example.com. 0 CNAME web.example.com.", "web.example.com. 0 A 192.0.2.1"}, 0},
		{"gone.service.consul.", dns.TypeA, false, false, []string{"gone.service.consul. 0 CNAME gone.example.com."}, 0},
		{"toarpa.service.consul.", dns.TypeA, false, false, []string{"toarpa.service.consul. 0 CNAME 1.0.0.10.in-addr.arpa."}, 0},
		{"many.service.consul.", dns.TypeSRV, false, false, []string{"many.service.consul. 0 SRV 1 1 80 many.example.com."}, 6},
		{"many.service.consul.", dns.TypeSRV, false, true, []string{"many.service.consul. 0 SRV 1 1 80 many.example.com."}, 13},
		{"ext.service.consul.", dns.TypeSRV, true, true, []string{"ext.service.consul. 0 SRV 1 1 80 www.example.com."}, 3},
	} {
		m := question(tt.name, tt.qtype)
		if tt.edns {
			m = withEDNS(m, 4096, false)
		}
		r, _ := askAs(t, s, m, "127.0.0.1", tt.tcp)
		var got []string
		for _, rr := range r.Answer {
			got = append(got, strings.ReplaceAll(strings.ReplaceAll(rr.String(), "\tIN\t", " "), "\t", " "))
		}
		extra := len(slices.DeleteFunc(r.Extra, func(rr dns.RR) bool { return rr.Header().Rrtype == dns.TypeOPT }))
		if !slices.Equal(got, tt.answer) || extra != tt.extra || !r.RecursionAvailable || !r.Authoritative {
			t.Errorf("%s %s: got %q and %v", tt.name, dns.Type(tt.qtype), got, r.Extra)
		}
	}
	sent := u.questions()
	// A client that may not use recursors gets only the alias.
	r, _ := askAs(t, s, question("ext.service.consul.", dns.TypeA), "8.8.8.8", false)
	if len(r.Answer) != 1 || u.questions() != sent {
		t.Errorf("got %v", r)
	}
}

// TestOutside checks that names of this zone below arpa are not forwarded.
func TestOutside(t *testing.T) {
	z := authdns.New(authdns.Options{Settings: authdns.Settings{Domain: "consul.home.arpa.", Datacenter: "dc1"}}, webSource(1), nil)
	for name, want := range map[string]bool{
		"x.consul.home.arpa.": false, "X.CONSUL.HOME.ARPA.": false, "home.arpa.": true, "arpa.": true, "1.0.0.10.in-addr.arpa.": true,
		"a.b.c.node.consul.home.arpa.": false, "example.com.": true, "notarpa.": true,
	} {
		a := z.Answer(t.Context(), z.Parse(name), dns.TypeA)
		if got := a.Outside || unknownAddress(z.Parse(name), &authdns.Reply{Rcode: dns.RcodeNameError}); got != want {
			t.Errorf("%s is forwarded: %v, want %v", name, got, want)
		}
	}
	listed := &authdns.Reply{Rcode: dns.RcodeServerFailure, Err: &view.MissingError{Listed: true}}
	if name := z.Parse("1.0.0.10.in-addr.arpa."); unknownAddress(name, &authdns.Reply{}) || unknownAddress(name, listed) {
		t.Error("a reverse name that is known was forwarded")
	}
}

func TestOwnAddress(t *testing.T) {
	cfg := DefaultConfig()
	cfg.Recursion.Upstreams = recursors(netip.MustParseAddrPort("127.0.0.1:8600"))
	if err := cfg.Validate(); !errors.Is(err, fault.Invalid) || !strings.Contains(err.Error(), "this agent's own DNS address") {
		t.Errorf("got %v", err)
	}
	s := newServer(t, webSource(1), func(c *Config) { c.Addrs = []string{"127.0.0.1:8600"} })
	if err := s.Reload(cfg); err == nil || s.recursor.On() {
		t.Errorf("reloaded: %v", err)
	}
}

// TestReloadRecursors checks that recursors can be changed without a restart.
func TestReloadRecursors(t *testing.T) {
	u := startUpstream(t, "x.example.com. 60 IN A 192.0.2.1")
	s, _ := opened(t, webSource(1), nil)
	rcode := func() int {
		r, _ := askAs(t, s, question("x.example.com.", dns.TypeA), "127.0.0.1", false)
		return r.Rcode
	}
	cfg := s.live.Load().cfg
	off := rcode()
	cfg.Recursion.Upstreams = recursors(u.addr)
	if err := s.Reload(cfg); err != nil {
		t.Fatal(err)
	}
	on := rcode()
	cfg.Recursion.Allow = []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")}
	if err := s.Reload(cfg); err != nil {
		t.Fatal(err)
	}
	stranger := rcode()
	cfg.Recursion.Upstreams = nil
	if err := s.Reload(cfg); err != nil {
		t.Fatal(err)
	}
	if off != dns.RcodeRefused || on != 0 || stranger != dns.RcodeRefused || rcode() != dns.RcodeRefused {
		t.Errorf("off %d, on %d, stranger %d", off, on, stranger)
	}
}

// TestMutualForwarders checks that two servers which forward to each other answer at
// once and stop the loop.
func TestMutualForwarders(t *testing.T) {
	a, _ := opened(t, webSource(1), nil)
	b, _ := opened(t, webSource(1), func(c *Config) { c.Recursion.Upstreams = recursors(a.Addrs()[0]) })
	cfg := a.live.Load().cfg
	cfg.Recursion.Upstreams = recursors(b.Addrs()[0])
	if err := a.Reload(cfg); err != nil {
		t.Fatal(err)
	}
	for _, network := range []string{"udp", "tcp"} {
		c := &dns.Client{Net: network}
		r, _, err := c.Exchange(question("looped.example.com.", dns.TypeA), a.Addrs()[0].String())
		if err != nil || r.Rcode != dns.RcodeServerFailure {
			t.Errorf("looping query over %s = %v, %v; want SERVFAIL", network, r, err)
		}
	}
	for _, s := range []*Server{a, b} {
		if st := s.Stats().Recursion; st.Sent > 20 || st.InFlight != 0 {
			t.Errorf("recursion statistics = %+v, want at most 20 sent and none in flight", st)
		}
	}
}

// FuzzForward checks that no upstream reply can break the reply to the client.
func FuzzForward(f *testing.F) {
	for _, name := range []string{"x.example.com.", "big.example.com.", "1.0.0.9.in-addr.arpa.", "."} {
		m := question(name, dns.TypeA)
		b, _ := m.Pack()
		f.Add(b, false)
		m.SetEdns0(700, true)
		b, _ = m.Pack()
		f.Add(b, true)
	}
	u := startUpstream(f, "x.example.com. 60 IN A 192.0.2.1", "big.example.com. 60 IN A 192.0.2.2")
	s := recursing(f, u, webSource(3))
	f.Fuzz(func(t *testing.T, req []byte, tcp bool) {
		before := s.Stats().Panics
		resp := s.respond(req, make([]byte, udpBuffer), client{addr: local, tcp: tcp})
		if s.Stats().Panics != before || s.Stats().Recursion.Panics != 0 {
			t.Fatal("a panic")
		}
		if resp == nil {
			return
		}
		var m dns.Msg
		if err := m.Unpack(resp); err != nil {
			t.Fatalf("the reply is broken: %v", err)
		}
		limit := 512
		var q dns.Msg
		if q.Unpack(req) == nil && q.IsEdns0() != nil {
			limit = max(limit, int(q.IsEdns0().UDPSize()))
		}
		if !tcp && len(resp) > limit {
			t.Fatalf("%d bytes, the asker takes %d", len(resp), limit)
		}
	})
}

// recursors returns the addresses of recursors without encryption.
func recursors(addrs ...netip.AddrPort) []upstreams.Address {
	var out []upstreams.Address
	for _, a := range addrs {
		out = append(out, upstreams.At(a))
	}
	return out
}
