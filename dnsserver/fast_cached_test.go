package dnsserver

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/dns"
	"go.uber.org/zap"

	"consul.internal/dnsserver/authdns"
	"consul.internal/dnsserver/recurse"
	"consul.internal/model/catalog"
	"consul.internal/model/changefeed"
	"consul.internal/model/dnszone"
	"consul.internal/test/harness"
	"consul.internal/test/zones"
	"consul.internal/view"
	"consul.internal/view/datacenters"
)

// outsideRecords has the answers of outsideReply by the first label of the name. NAME is the name, and ZONE is its parent.
var outsideRecords = map[string]string{
	"one":   "NAME 60 A 192.0.2.1",
	"three": "NAME 60 A 192.0.2.1\nNAME 60 A 192.0.2.2\nNAME 60 A 192.0.2.3",
	"six":   "NAME 40 AAAA 2001:db8::1\nNAME 40 AAAA 2001:db8::2",
	"alias": "NAME 300 CNAME cdn.ZONE\ncdn.ZONE 90 CNAME Edge.Other.net.\nEdge.Other.net. 20 A 192.0.2.1\nEdge.Other.net. 20 A 192.0.2.2",
	"many":  "$GENERATE 1-40 NAME 60 A 192.0.2.$",
	"huge":  "$GENERATE 1-100 NAME 60 A 192.0.2.$",
	"mail":  "NAME 60 MX 10 mx.ZONE\nZONE 500 NS ns.ZONE\nns.ZONE 500 A 192.0.2.53",
	"text":  `NAME 60 TXT "a \"b\"" "\200"` + "\n" + `NAME 60 CAA 0 issue "a\\b"`,
	"zero":  "NAME 0 A 192.0.2.1",
	"ptr":   "NAME 60 CNAME 1.2.0.192.in-addr.arpa.\n1.2.0.192.in-addr.arpa. 60 PTR host.net.",
	"1":     "NAME 60 PTR host.net.",
	"empty": "ZONE 70 SOA ns.ZONE h.ZONE 1 2 3 4 50",
}

// outsideReply answers for any name below outside.example. Other first labels than those of outsideRecords do not exist. The second
// label chooses properties of the server.
func outsideReply(q *dns.Msg, tcp bool) *dns.Msg {
	name := q.Question[0].Name
	labels := dns.SplitDomainName(catalog.Fold(name))
	has := func(word string) bool { return strings.Contains(labels[1], word) }
	m := new(dns.Msg).SetReply(q)
	m.Compress, m.RecursionAvailable, m.Authoritative, m.AuthenticatedData = !has("plain"), !has("auth"), has("auth"), has("signed")
	text, exists := outsideRecords[labels[0]]
	if !exists {
		text, m.Rcode = outsideRecords["empty"], dns.RcodeNameError
	}
	text = strings.NewReplacer("NAME ", name+" ", "ZONE", name[len(labels[0])+1:]).Replace(strings.ReplaceAll(text, "CNAME", "cname"))
	parser := dns.NewZoneParser(strings.NewReader(text), ".", "")
	for rr, ok := parser.Next(); ok; rr, ok = parser.Next() {
		switch h := rr.Header(); {
		case h.Rrtype == dns.TypeSOA || h.Rrtype == dns.TypeNS:
			m.Ns = append(m.Ns, rr)
		case len(m.Ns) > 0:
			m.Extra = append(m.Extra, rr)
		default:
			m.Answer = append(m.Answer, rr)
		}
	}
	if opt := q.IsEdns0(); opt != nil && !has("old") {
		own := m.SetEdns0(1400, opt.Do()).IsEdns0()
		if e := recurse.SubnetOf(opt); e != nil && !has("auth") {
			own.Option = append(own.Option, &dns.EDNS0_SUBNET{Family: e.Family, SourceNetmask: e.SourceNetmask, SourceScope: 20, Address: e.Address})
		}
		if has("error") {
			own.Option = append(own.Option, &dns.EDNS0_EDE{InfoCode: dns.ExtendedErrorCodeFiltered})
		}
		if has("padded") {
			own.Option = append(own.Option, &dns.EDNS0_PADDING{Padding: make([]byte, 30)})
		}
	}
	if !tcp {
		m.Truncate(1232)
	}
	return m
}

// pipeUpstream is the end of a pipe that outsideReply answers at. A write is a datagram.
type pipeUpstream struct{ net.Conn }

func (pipeUpstream) ReadFrom([]byte) (int, net.Addr, error) { return 0, nil, net.ErrClosed }
func (pipeUpstream) WriteTo([]byte, net.Addr) (int, error)  { return 0, net.ErrClosed }

// resolving is a server in fake time whose recursor is outsideReply.
type resolving struct {
	*Server
	dir   *view.Directory
	asked atomic.Int32 // queries at the recursor
}

func newResolving(t testing.TB, change func(*Config)) *resolving {
	s := &resolving{dir: view.NewDirectory()}
	s.dir.SetReady()
	cfg := DefaultConfig()
	cfg.Recursion.Upstreams = recursors(netip.MustParseAddrPort("192.0.2.53:53"))
	if change != nil {
		change(&cfg)
	}
	dial := func(_ context.Context, network, _ string) (net.Conn, error) {
		near, far := net.Pipe()
		c := dns.Conn{Conn: far, UDPSize: udpBuffer}
		if network != "tcp" {
			c.Conn = pipeUpstream{far}
		}
		s.queries.Go(func() {
			defer far.Close()
			for q, err := c.ReadMsg(); err == nil; q, err = c.ReadMsg() {
				s.asked.Add(1)
				_ = c.WriteMsg(outsideReply(q, network == "tcp"))
				if network == "tcp" {
					return
				}
			}
		})
		return near, nil
	}
	views, err := datacenters.New(datacenters.Config{Datacenter: "dc1", Mirror: view.RemoteMirrorConfig}, datacenters.Deps{
		Own: view.NewLocal("dc1", s.dir), Source: places{}, Budget: view.NewBudget(view.DefaultBudgetConfig()), Logger: zap.NewNop(),
		Decide: places{}.decide, Refused: keepRefusal,
	})
	if err != nil {
		t.Fatal(err)
	}
	if s.Server, err = New(cfg, withStubs(Deps{Source: views, Logger: zap.NewNop(), Dial: dial})); err != nil {
		t.Fatal(err)
	}
	s.sampler.Go(s.watchZones)
	t.Cleanup(func() { _ = s.Close() })
	return s
}

func (s *resolving) setZones(all ...*dnszone.Zone) {
	s.dir.Apply(changefeed.Batch{Index: s.dir.Index() + 1, Changes: zones.Feed(all...)})
}

// addresses asks for the A records of a name.
func (s *resolving) addresses(t *testing.T, name string) string {
	var out []string
	for _, rr := range ask(t, s.Server, question(name, dns.TypeA), false).Answer {
		if a, ok := rr.(*dns.A); ok {
			out = append(out, a.A.String())
		}
	}
	return strings.Join(out, " ")
}

// isFast reports whether the fast path answers the query for the A records of a name.
func (s *resolving) isFast(t *testing.T, name string) bool {
	return s.answerFast(pack(t, name, dns.TypeA), make([]byte, udpBuffer), client{addr: local}) != nil
}

func randomOutsideQuery(r *rand.Rand, name string) *dns.Msg {
	qtype := map[string]uint16{"six": dns.TypeAAAA, "mail": dns.TypeMX, "text": dns.TypeANY, "ptr": dns.TypePTR}[name[:strings.Index(name, ".")]]
	if r.IntN(2) == 0 {
		spelled := []byte(name)
		for i := range spelled {
			if r.IntN(3) == 0 {
				spelled[i] = bytes.ToUpper(spelled[i : i+1])[0]
			}
		}
		name = string(spelled)
	}
	m := question(name, max(qtype, dns.TypeA))
	m.RecursionDesired, m.CheckingDisabled, m.AuthenticatedData = r.IntN(20) > 0, r.IntN(8) == 0, r.IntN(2) == 0
	if r.IntN(3) == 0 {
		return m
	}
	opt := m.SetEdns0([]uint16{0, 600, 1232, 4096}[r.IntN(4)], r.IntN(4) == 0).IsEdns0()
	if r.IntN(3) == 0 {
		opt.Option = append(opt.Option, &dns.EDNS0_COOKIE{Cookie: "0102030405060708"})
	}
	if r.IntN(4) == 0 {
		opt.Option = append(opt.Option, []*dns.EDNS0_SUBNET{
			{Family: 1, SourceNetmask: 22, Address: net.IP{198, 51, 100, 0}}, {Family: 1, SourceNetmask: 22, Address: net.IP{198, 51, 104, 0}},
			{Family: 2, SourceNetmask: 56, Address: net.ParseIP("2001:db8::")}, {Family: 1, Address: net.IPv4zero}, {},
		}[r.IntN(5)])
	}
	return m
}

// canonicalReply returns a reply as text. The two paths may compress differently, and order the options differently.
func canonicalReply(t *testing.T, wire []byte) string {
	if len(wire) == 0 {
		return "no reply"
	}
	var m dns.Msg
	if err := m.Unpack(wire); err != nil {
		t.Fatalf("Unpack failed: %v; message %x", err, wire)
	}
	if opt := m.IsEdns0(); opt != nil {
		slices.SortStableFunc(opt.Option, func(a, b dns.EDNS0) int { return int(a.Option()) - int(b.Option()) })
	}
	if len(m.Answer) > 0 && m.Answer[0].Header().Name != m.Question[0].Name {
		t.Errorf("the answer lacks the client's spelling: %v", &m)
	}
	return m.String()
}

// TestCachedPathsAgree gives the same random queries to two servers, of which one never uses the fast path. Their replies and their
// counters must be the same.
func TestCachedPathsAgree(t *testing.T) {
	for seed := range uint64(harness.Size(3, 12)) {
		synctest.Test(t, func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 46))
			guarded := func(c *Config) {
				c.Recursion.Allow = append(c.Recursion.Allow, netip.PrefixFrom(far, 32))
				c.Guard.MaxUDP, c.Guard.Rate, c.Guard.Unknown = 600, int(seed%3), int(seed%2)
			}
			both, slow := newResolving(t, guarded), newResolving(t, guarded)
			slow.guards.cookies = both.guards.cookies
			// Copies of the empty limits have the same hash seeds, and so the same collisions.
			reflect.ValueOf(slow.guards.rates).Elem().Set(reflect.ValueOf(both.guards.rates).Elem())
			reflect.ValueOf(slow.guards.unknown).Elem().Set(reflect.ValueOf(both.guards.unknown).Elem())
			var names []string
			for first := range strings.FieldsSeq("one three six alias many huge mail text zero ptr empty missing absent") {
				for range 2 {
					kinds := strings.Fields("plain auth signed old error padded signed-auth usual")
					names = append(names, first+"."+kinds[r.IntN(len(kinds))]+".outside.example.")
				}
			}
			const queries = 2500
			fast := 0
			for range queries {
				if r.IntN(300) == 0 {
					time.Sleep(time.Duration(r.Int64N(int64(15 * time.Second))))
				}
				m := randomOutsideQuery(r, names[r.IntN(len(names))])
				req, err := m.Pack()
				if err != nil {
					t.Fatal(err)
				}
				from := client{addr: []netip.Addr{local, local, private, far, far, far.Next()}[r.IntN(6)], tcp: r.IntN(4) == 0}
				want := slow.handle(req, make([]byte, udpBuffer), from)
				got := both.answerFast(req, make([]byte, udpBuffer), from)
				if got != nil {
					fast++
				} else {
					got = both.answerSlow(req, make([]byte, udpBuffer), from)
				}
				synctest.Wait() // for a refresh
				room := authdns.PlainSize
				if opt := m.IsEdns0(); opt != nil {
					room = max(room, int(opt.UDPSize()))
				}
				if g, w := canonicalReply(t, got), canonicalReply(t, want); g != w || (!from.tcp && len(got) > room) {
					t.Fatalf("seed %d, from %+v:\n%v\ngot %d bytes: %s\nwant %s", seed, from, m, len(got), g, w)
				}
			}
			if g, w := fmt.Sprintf("%+v", both.Stats()), fmt.Sprintf("%+v", slow.Stats()); g != w || fast < queries/5 {
				t.Errorf("seed %d: %d fast answers\ngot  %s\nwant %s", seed, fast, g, w)
			}
		})
	}
}

func TestCachedNameNeedsNoAllocation(t *testing.T) {
	s := newResolving(t, nil)
	c, buffer := newResponder(s.Server), make([]byte, udpBuffer)
	for _, name := range []string{"three.usual.outside.example.", "ALIAS.plain.Outside.example.", "missing.usual.outside.example."} {
		for _, from := range []client{{addr: private}, {addr: private, tcp: true}} {
			req, _ := withEDNS(question(name, dns.TypeA), 1232, true).Pack()
			s.respond(req, buffer, from)
			queries := [][]byte{req}
			allocations := testing.AllocsPerRun(20, func() {
				copy(buffer, req)
				c.read(queries)
				if c.answer(0, buffer, from) <= 0 {
					t.Fatalf("%s has taken the slow path", name)
				}
				c.tally.flush(s.Server, c.now, 1)
			})
			if allocations > 0 {
				t.Errorf("%s: %v allocations", name, allocations)
			}
		}
	}
}

// TestCachedAddressesRotate alternates between the paths.
func TestCachedAddressesRotate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newResolving(t, nil)
		for i, want := range strings.Fields("123 231 312 123 231") {
			if i%2 == 0 {
				s.fast.routing.changes.Add(1)
			}
			if got := strings.NewReplacer("192.0.2.", "", " ", "").Replace(s.addresses(t, "three.usual.outside.example.")); got != want {
				t.Errorf("answer %d has the order %s, want %s", i, got, want)
			}
		}
		if n := s.asked.Load(); n != 1 {
			t.Errorf("the recursor was asked %d times", n)
		}
	})
}

func TestPopularNameIsRefreshed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newResolving(t, nil)
		for range 100 {
			s.addresses(t, "one.usual.outside.example.")
			time.Sleep(2 * time.Second)
		}
		// The TTL is 60 s, so the name is fetched after 0, 54, 108 and 162 s. Only the first query has waited.
		if st := s.Stats().Recursion; st.Hits != 99 || s.asked.Load() != 4 {
			t.Errorf("the recursor was asked %d times: %+v", s.asked.Load(), st)
		}
	})
}

// TestPrivateNameLosesItsPublicAnswer changes zones without a pause, so that only the version can keep the cached answer away.
func TestPrivateNameLosesItsPublicAnswer(t *testing.T) {
	const name = "one.usual.outside.example."
	synctest.Test(t, func(t *testing.T) {
		s := newResolving(t, nil)
		public := func(when string) {
			t.Helper()
			synctest.Wait()
			if got := s.addresses(t, name); got != "192.0.2.1" || !s.isFast(t, name) {
				t.Fatalf("%s: got %q, or not on the fast path", when, got)
			}
		}
		public("at first")
		other := zones.New(t, "corp.example", dnszone.Settings{})
		through := zones.New(t, "outside.example", dnszone.Settings{FallThrough: true})
		s.setZones(other, through)
		public("in a zone that falls through")

		edit := func(z *dnszone.Zone, line string) *dnszone.Zone {
			z = zones.Edit(t, z, line)
			s.dir.Apply(changefeed.Batch{Index: s.dir.Index() + 1, Changes: zones.Feed(z)[:1]})
			return z
		}
		edit(other, "set x.corp.example A 10.0.0.1")
		if !s.isFast(t, name) {
			t.Error("a record of a zone that does not fall through has sent the name to the slow path")
		}
		through = edit(through, "set "+name+" A 10.0.0.2")
		if got := s.addresses(t, name); got != "10.0.0.2" {
			t.Errorf("with a record: got %q", got)
		}
		through = edit(through, "delete "+name+" A")
		public("without the record")
		edit(through, "set usual.outside.example DNAME corp.example")
		if got := s.addresses(t, name); got != "" {
			t.Errorf("below a DNAME record: got %q", got)
		}

		s.setZones(other)
		public("without the zone")
		s.setZones(zones.New(t, "outside.example", dnszone.Settings{}))
		if got := s.addresses(t, name); got != "" {
			t.Errorf("in a new zone: got %q", got)
		}
	})
}

func TestReverseNamesTakeTheSlowPath(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newResolving(t, nil)
		for _, name := range []string{"1.0.0.10.in-addr.arpa.", "ptr.usual.outside.example."} {
			req, out := pack(t, name, dns.TypePTR), make([]byte, udpBuffer)
			if s.respond(req, out, client{addr: local}); s.answerFast(req, out, client{addr: local}) != nil {
				t.Errorf("%s is on the fast path", name)
			}
		}
		if n := s.Stats().Recursion.Entries; n != 3 { // the alias's target is asked for by itself
			t.Errorf("%d cached answers", n)
		}
	})
}

func TestChangedZoneIsFlushed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newResolving(t, nil)
		through := zones.New(t, "usual.outside.example", dnszone.Settings{FallThrough: true})
		other := zones.New(t, "corp.example", dnszone.Settings{})
		for i, step := range []struct {
			zones []*dnszone.Zone
			kept  int
		}{
			{[]*dnszone.Zone{through}, 1}, {[]*dnszone.Zone{through, other}, 2}, {[]*dnszone.Zone{other}, 1}, {[]*dnszone.Zone{through}, 1},
			{[]*dnszone.Zone{zones.New(t, "usual.outside.example", dnszone.Settings{})}, 1},
		} {
			s.addresses(t, "one.usual.outside.example.")
			s.addresses(t, "one.plain.outside.example.")
			s.setZones(step.zones...)
			synctest.Wait()
			if n := s.Stats().Recursion.Entries; n != step.kept {
				t.Errorf("step %d: %d cached answers, want %d", i, n, step.kept)
			}
		}
	})
}

func BenchmarkFastOutside(b *testing.B) {
	s := newResolving(b, nil)
	req, _ := question("three.usual.outside.example.", dns.TypeA).Pack()
	out, from := make([]byte, udpBuffer), client{addr: local}
	for b.Loop() {
		s.respond(req, out, from)
	}
}
