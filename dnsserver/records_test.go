package dnsserver

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/dns"
	"go.uber.org/zap"

	"consul.internal/dnsserver/fastpath"
	"consul.internal/model/catalog"
	"consul.internal/model/changefeed"
	"consul.internal/model/dnszone"
	"consul.internal/model/roster"
	"consul.internal/test/harness"
	"consul.internal/test/zones"
	"consul.internal/view"
	"consul.internal/view/datacenters"
)

// ownNames returns a server of dc1 with some services and the given zones.
func ownNames(t *testing.T, change func(*Config), all ...*dnszone.Zone) (*Server, *view.Directory) {
	t.Helper()
	return ownNamesWith(t, withStubs(Deps{Logger: zap.NewNop(), Dial: dialLoopback}), change, all...)
}

// dialLoopback keeps the queries for delegations on this machine.
func dialLoopback(ctx context.Context, network, address string) (net.Conn, error) {
	if !netip.MustParseAddrPort(address).Addr().IsLoopback() {
		return nil, syscall.ENETUNREACH
	}
	return new(net.Dialer).DialContext(ctx, network, address)
}

// ownNamesWith is ownNames with a logger and a network.
func ownNamesWith(t *testing.T, deps Deps, change func(*Config), all ...*dnszone.Zone) (*Server, *view.Directory) {
	t.Helper()
	dir, changes := view.NewDirectory(), zones.Feed(all...)
	for _, i := range []*catalog.Instance{
		instanceAt("web", "10.1.0.1", catalog.Passing), instanceAt("down", "10.1.0.2", catalog.Critical),
		instanceAt("hosted", "printer.corp.example", catalog.Passing), instanceAt("saas", "www.example.net", catalog.Passing),
		instanceAt("circle", "circle.corp.example", catalog.Passing),
	} {
		changes = append(changes,
			changefeed.Change{Op: changefeed.NodeSet, Node: i.Node}, changefeed.Change{Op: changefeed.InstanceSet, Instance: i})
	}
	dir.Apply(changefeed.Batch{Index: 7, Changes: changes})
	dir.SetReady()
	views, err := datacenters.New(datacenters.Config{Datacenter: "dc1", Mirror: view.RemoteMirrorConfig}, datacenters.Deps{
		Own: view.NewLocal("dc1", dir), Source: places{}, Budget: view.NewBudget(view.DefaultBudgetConfig()), Logger: zap.NewNop(),
		Decide: places{}.decide, Refused: keepRefusal,
	})
	if err != nil {
		t.Fatal(err)
	}
	cfg := DefaultConfig()
	cfg.Addrs, cfg.Datacenter, cfg.AltDomain = []string{"127.0.0.1:0"}, "dc1", "alt.example."
	if change != nil {
		change(&cfg)
	}
	deps.Source, deps.Shuffle, deps.Datacenters = views, turned, roster.Of("dc1", "dc2")
	s, err := New(cfg, deps)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.Close() })
	return s, dir
}

// brief returns a reply's code, its answers with the first label of each owner, and the types in its authority section.
func brief(m *dns.Msg) string {
	words := []string{dns.RcodeToString[m.Rcode]}
	for _, rr := range m.Answer {
		label, _, _ := strings.Cut(rr.Header().Name, ".")
		words = append(words, label+"="+strings.TrimPrefix(rr.String(), rr.Header().String()))
	}
	for _, rr := range m.Ns {
		words = append(words, fmt.Sprint("(", dns.Type(rr.Header().Rrtype), " ", rr.Header().Name, " ", rr.Header().Ttl, ")"))
	}
	return strings.Join(words, " ")
}

func wantAnswers(t *testing.T, s *Server, from string, cases map[string]string) {
	t.Helper()
	for text, want := range cases {
		name, qtype, _ := strings.Cut(text, " ")
		for _, path := range []string{"first", "repeated"} {
			if r, _ := askAs(t, s, question(name+".", dns.StringToType[qtype]), from, false); brief(r) != want {
				t.Errorf("%s, %s:\n got %s\nwant %s", text, path, brief(r), want)
			}
		}
	}
}

func sampleZones(t *testing.T) []*dnszone.Zone {
	plain := dnszone.Settings{}
	return []*dnszone.Zone{
		zones.New(t, "corp.example", plain, "set printer.corp.example A 10.0.0.40", "set corp.example ALIAS web.service.consul",
			"set *.apps.corp.example ALIAS web.service.consul", "set down.corp.example ALIAS down.service.consul",
			"set hosted.corp.example ALIAS hosted.service.consul", "set saas.corp.example ALIAS saas.service.consul",
			"set circle.corp.example ALIAS circle.service.consul", "set www.corp.example CNAME web.service.consul",
			"set out.corp.example CNAME www.example.net", "set lost.corp.example CNAME nowhere.corp.example",
			"set *.loop.corp.example CNAME x.loop.corp.example", "set sub.corp.example NS ns.example.net",
			"set local.corp.example A 10.0.0.1", "set@dc1 local.corp.example A 10.0.0.2", "set@dc2 far.corp.example A 10.0.0.3"),
		zones.New(t, "example.net", dnszone.Settings{FallThrough: true}, "set a.private.example.net A 10.0.0.9"),
		zones.New(t, "consul", plain, "set git.consul A 10.0.0.5", "set *.consul A 10.0.0.6", "set x.dc2.consul A 10.0.0.7",
			"set team.consul NS ns.example.net"),
		zones.New(t, "10.in-addr.arpa", plain, "set 40.0.0.10.in-addr.arpa PTR printer.corp.example"),
	}
}

func TestOwnNames(t *testing.T) {
	const soa, catalogSOA = " (SOA corp.example. 10)", " (SOA consul. 0)"
	s, _ := ownNames(t, nil, sampleZones(t)...)
	wantAnswers(t, s, "127.0.0.1", map[string]string{
		"Printer.CORP.example A":    "NOERROR Printer=10.0.0.40",
		"printer.corp.example AAAA": "NOERROR" + soa,
		"apps.corp.example A":       "NOERROR" + soa,
		"nobody.corp.example A":     "NXDOMAIN" + soa,
		"nobody.corp.example SOA":   "NXDOMAIN (SOA corp.example. 0)",
		"local.corp.example A":      "NOERROR local=10.0.0.2",
		"far.corp.example A":        "NXDOMAIN" + soa,
		"x.sub.corp.example A":      "SERVFAIL", // nobody knows the address of the delegation's server
		"other.example A":           "REFUSED",

		"corp.example A":          "NOERROR corp=10.1.0.1",
		"corp.example NS":         "NOERROR corp=ns.consul.",
		"x.y.apps.corp.example A": "NOERROR x=10.1.0.1",
		"x.apps.corp.example TXT": "NOERROR" + soa,
		"down.corp.example A":     "NOERROR (SOA corp.example. 0)",
		"hosted.corp.example A":   "NOERROR hosted=10.0.0.40",
		"saas.corp.example A":     "NOERROR saas=www.example.net.",
		"circle.corp.example A":   "NOERROR (SOA corp.example. 0)",

		"www.corp.example A":      "NOERROR www=web.service.consul. web=10.1.0.1",
		"out.corp.example A":      "NOERROR out=www.example.net.",
		"lost.corp.example A":     "NXDOMAIN lost=nowhere.corp.example." + soa,
		"a.loop.corp.example A":   "SERVFAIL",
		"hosted.service.consul A": "NOERROR hosted=printer.corp.example. printer=10.0.0.40",

		"git.consul A":            "NOERROR git=10.0.0.5",
		"git.alt.example A":       "NOERROR git=10.0.0.5",
		"git.consul TXT":          "NOERROR" + catalogSOA,
		"free.consul A":           "NOERROR free=10.0.0.6",
		"web.service.consul A":    "NOERROR web=10.1.0.1",
		"new.service.consul A":    "NXDOMAIN" + catalogSOA,
		"x.service.team.consul A": "NXDOMAIN" + catalogSOA,
		"_x.y.z.consul A":         "NXDOMAIN" + catalogSOA,
		"x.dc2.consul A":          "NXDOMAIN" + catalogSOA,
		"dc1.consul A":            "NOERROR" + catalogSOA,

		"40.0.0.10.in-addr.arpa PTR": "NOERROR 40=printer.corp.example.",
		"41.0.0.10.in-addr.arpa PTR": "NXDOMAIN (SOA 10.in-addr.arpa. 10)",
		"1.0.1.10.in-addr.arpa SOA":  "NOERROR (SOA 10.in-addr.arpa. 10)",
		"1.0.1.10.in-addr.arpa TXT":  "NOERROR (SOA 10.in-addr.arpa. 10)",
		"0.1.10.in-addr.arpa PTR":    "NOERROR (SOA 10.in-addr.arpa. 10)",
	})
	for name, qtype := range map[string]uint16{"1.0.1.10.in-addr.arpa.": dns.TypePTR, "x.apps.corp.example.": dns.TypeSRV} {
		if r := ask(t, s, question(name, qtype), false); len(r.Answer) != 1 || r.Answer[0].Header().Name != name {
			t.Errorf("the catalog has not answered: %v", r)
		}
	}
}

func TestOwnNamesWithRecursors(t *testing.T) {
	u := startUpstream(t, "www.example.net. 30 IN A 192.0.2.1", `www.example.net. 30 IN TXT "x"`, "example.net. 30 IN A 192.0.2.2",
		"private.example.net. 30 IN A 192.0.2.3", "a.private.example.net. 30 IN AAAA ::1", "nobody.corp.example. 30 IN A 192.0.2.4",
		"41.0.0.10.in-addr.arpa. 30 IN PTR public.example.")
	s, _ := ownNames(t, func(c *Config) { c.Recursion.Upstreams = recursors(u.addr) }, sampleZones(t)...)
	wantAnswers(t, s, "127.0.0.1", map[string]string{
		"www.example.net A":          "NOERROR www=192.0.2.1",
		"example.net A":              "NOERROR example=192.0.2.2",
		"example.net NS":             "NOERROR example=ns.consul.",
		"private.example.net A":      "NOERROR private=192.0.2.3",
		"a.private.example.net AAAA": "NOERROR (SOA example.net. 10)",
		"nobody.corp.example A":      "NXDOMAIN (SOA corp.example. 10)",
		"41.0.0.10.in-addr.arpa PTR": "NXDOMAIN (SOA 10.in-addr.arpa. 10)",
		"out.corp.example TXT":       `NOERROR out=www.example.net. www="x"`,
		"saas.corp.example A":        "NOERROR saas=192.0.2.1",
		"saas.corp.example AAAA":     "NOERROR (SOA corp.example. 0)",
	})
	wantAnswers(t, s, "203.0.113.1", map[string]string{
		"www.example.net A":       "REFUSED",
		"a.private.example.net A": "NOERROR a=10.0.0.9",
		"out.corp.example A":      "NOERROR out=www.example.net.",
	})
}

func TestNoNameIsForwardedDuringReplay(t *testing.T) {
	u := startUpstream(t, "www.corp.example. 30 IN A 192.0.2.1", "41.0.0.10.in-addr.arpa. 30 IN PTR public.example.")
	s, dir := ownNames(t, func(c *Config) { c.Recursion.Upstreams = recursors(u.addr) })
	dir.SetReplaying(true)
	wantAnswers(t, s, "127.0.0.1", map[string]string{
		"www.corp.example A": "SERVFAIL", "41.0.0.10.in-addr.arpa PTR": "SERVFAIL", "git.consul A": "SERVFAIL",
		"web.service.consul A": "NOERROR web=10.1.0.1",
	})
	dir.SetReplaying(false)
	wantAnswers(t, s, "127.0.0.1", map[string]string{"www.corp.example A": "NOERROR www=192.0.2.1"})
}

func TestCatalogAddressInZoneThatFallsThrough(t *testing.T) {
	s, _ := ownNames(t, nil, zones.New(t, "10.in-addr.arpa", dnszone.Settings{FallThrough: true}))
	wantAnswers(t, s, "127.0.0.1", map[string]string{"1.0.1.10.in-addr.arpa SOA": "NOERROR (SOA 10.in-addr.arpa. 10)"})
	if r := ask(t, s, question("1.0.1.10.in-addr.arpa.", dns.TypePTR), false); len(r.Answer) != 1 {
		t.Errorf("the catalog has not answered: %v", r)
	}
}

// TestOwnSetsAreWhole checks that udp_answer_limit, which picks some instances, does not cut a set of records.
func TestOwnSetsAreWhole(t *testing.T) {
	var lines []string
	for i := range 50 {
		lines = append(lines, fmt.Sprint("add many.corp.example A 10.0.0.", i), fmt.Sprint("add some.corp.example A 10.0.0.", i%12))
	}
	s, _ := ownNames(t, func(c *Config) { c.ARecordLimit = 2 }, zones.New(t, "corp.example", dnszone.Settings{}, lines...))
	for range 2 {
		some, many := ask(t, s, question("some.corp.example.", dns.TypeA), false), ask(t, s, question("many.corp.example.", dns.TypeA), false)
		if len(some.Answer) != 12 || some.Truncated || !many.Truncated {
			t.Errorf("got %v\nand %v", some, many)
		}
	}
}

// TestChangeKeepsOtherAnswersPacked checks which prepared answers a change of a zone makes invalid.
func TestChangeKeepsOtherAnswersPacked(t *testing.T) {
	all := sampleZones(t)
	s, dir := ownNames(t, nil, all...)
	names := []string{"printer.corp.example.", "local.corp.example.", "x.apps.corp.example.", "nobody.corp.example.", "git.consul."}
	for _, step := range [][2]string{
		{"set new.corp.example A 10.0.0.1", "printer local git"},
		{"set printer.corp.example A 10.0.0.1", "local git"},
		{"set deep.corp.example NS ns.example.net", "git"},
	} {
		var packed []string
		for _, name := range names {
			ask(t, s, question(name, dns.TypeA), false)
			if !isPacked(s, pack(t, name, dns.TypeA)) {
				t.Errorf("%s is not packed", name)
			}
		}
		all[0] = zones.Edit(t, all[0], step[0])
		dir.Apply(changefeed.Batch{Index: dir.Index() + 1, Changes: zones.Feed(all[0])[:1]})
		for _, name := range names {
			if isPacked(s, pack(t, name, dns.TypeA)) {
				packed = append(packed, name[:strings.Index(name, ".")])
			}
		}
		if got := strings.Join(packed, " "); got != step[1] {
			t.Errorf("after %q the packed answers are %q, want %q", step[0], got, step[1])
		}
	}
}

// TestAliasOfHostNamesIsNotPacked checks that the fast path does not repeat the outcome of one of a service's host names.
func TestAliasOfHostNamesIsNotPacked(t *testing.T) {
	s, dir := ownNames(t, nil, zones.New(t, "corp.example", dnszone.Settings{}, "set two.corp.example ALIAS two.service.consul"))
	for _, host := range []string{"down.service.consul", "www.example.net"} {
		i := instanceAt("two", host, catalog.Passing)
		dir.Apply(changefeed.Batch{Index: dir.Index() + 1, Changes: []changefeed.Change{
			{Op: changefeed.NodeSet, Node: i.Node}, {Op: changefeed.InstanceSet, Instance: i},
		}})
	}
	ask(t, s, question("two.corp.example.", dns.TypeA), false)
	if isPacked(s, pack(t, "two.corp.example.", dns.TypeA)) {
		t.Error("the answer is packed")
	}
}

func isPacked(s *Server, req []byte) bool {
	var q fastpath.Query
	if !fastpath.Parse(req, &q) {
		return false
	}
	e, _ := s.packedEntry(s.live.Load(), &q, client{addr: local})
	return e != nil && len(e.Answer()) > 0
}

// TestPathsAgreeOnOwnNames compares both paths at a client agent, while zones and services change and the servers come and go.
func TestPathsAgreeOnOwnNames(t *testing.T) {
	fast, asked := 0, 0
	for seed := range uint64(harness.Size(6, 200)) {
		synctest.Test(t, func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 6))
			p := newPlace(r)
			s, err := New(shapeConfig(r, "127.0.0.1:0"), withStubs(Deps{
				Source: clientView(t, places{"dc1": p}), Logger: zap.NewNop(), Shuffle: turned, Dial: dialLoopback,
			}))
			if err != nil {
				t.Fatal(err)
			}
			defer s.Close()
			all := []*dnszone.Zone{zones.New(t, "corp.example", dnszone.Settings{}), zones.New(t, "own.consul", dnszone.Settings{})}
			var recent [][]byte
			for range 60 {
				for i, z := range all {
					alias := fmt.Sprintf("set %s ALIAS %s.service.consul", zones.RandomName(r, z.Name), []string{"web", "db", "none"}[r.IntN(3)])
					z, _ = zones.Try(t, z, z.Edit(), []string{alias}[:r.IntN(4)/3]...)
					all[i] = zones.RandomEdit(t, r, z, r.IntN(4))
				}
				p.feed.Apply(changefeed.Batch{Index: p.dir.Index() + 1, Changes: zones.Feed(all...)})
				p.change(r)
				p.reach(r.IntN(10) > 0)
				time.Sleep(time.Duration(r.IntN(3)) * 1100 * time.Millisecond)
				for range 5 {
					name := zones.RandomName(r, all[r.IntN(2)].Name)
					types := []uint16{dns.TypeA, dns.TypeA, dns.TypeAAAA, dns.TypeSRV, dns.TypeMX, dns.TypeTXT, dns.TypeANY, dns.TypeSOA}
					m := question([]string{name, name, strings.ToUpper(name)}[r.IntN(3)], types[r.IntN(len(types))])
					recent = slices.Insert(recent[:min(len(recent), 30)], 0, wireOf(t, []*dns.Msg{m, withEDNS(m.Copy(), 1232, false)}[r.IntN(2)]))
				}
				for _, req := range recent {
					if asked++; sameNow(t, s, req, client{addr: local}) {
						fast++
					}
				}
			}
		})
	}
	if fast < asked/3 {
		t.Errorf("the fast path has answered %d of %d queries", fast, asked)
	}
}
