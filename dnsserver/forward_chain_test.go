package dnsserver

import (
	"context"
	"net"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/miekg/dns"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"consul.internal/model/catalog"
	"consul.internal/model/changefeed"
	"consul.internal/model/dnszone"
	"consul.internal/test/zones"
	"consul.internal/view"
)

// site is an agent with own and forwarded zones, between a public recursor and a domain controller.
type site struct {
	*Server
	dir        *view.Directory
	zones      []*dnszone.Zone
	public, ad *testUpstream
	logs       *observer.ObservedLogs
}

// The addresses of the site's servers. Nothing answers at deadAddr.
const adAddr, deadAddr = "10.9.0.1", "10.9.0.9"

func forwardedZone(t *testing.T, name string, servers ...string) *dnszone.Zone {
	return zones.New(t, name, dnszone.Settings{Forward: dnszone.Forward{Servers: servers}})
}

func newSite(t *testing.T, change func(*Config)) *site {
	s := &site{
		public: startUpstream(t, "www.example.net. 30 IN A 192.0.2.1", "db.cloud.test. 30 IN CNAME db.corp.example.",
			"db.corp.example. 30 IN A 192.0.2.66", "toweb.cloud.test. 30 IN CNAME web.service.consul.",
			"toad.cloud.test. 30 IN CNAME dc.ad.test.", "dc.ad.test. 30 IN A 192.0.2.66", "x.dead.test. 30 IN A 192.0.2.66",
			"gone.cloud.test. 30 IN CNAME gone.corp.example.", "gone.corp.example. 30 IN A 192.0.2.66",
			"ring.cloud.test. 30 IN CNAME ring.corp.example.", "www.open.ad.test. 30 IN A 192.0.2.2",
			"corp.example. 30 IN DS 1 8 2 00", "ad.test. 30 IN DS 2 8 2 00", "tosub.cloud.test. 30 IN CNAME pc.sub.corp.example."),
		ad: startUpstream(t, "dc.ad.test. 30 IN A 10.9.0.1", "out.ad.test. 30 IN CNAME www.example.net.", "www.example.net. 30 IN A 10.6.6.6",
			"pc.sub.corp.example. 30 IN A 10.9.0.2", "pc.far.corp.example. 30 IN A 10.9.0.3", "pc.cloud.internal. 30 IN A 10.9.0.4",
			"7.0.1.10.in-addr.arpa. 30 IN PTR pc.ad.test.", "pc.vpn.test. 30 IN A 10.9.0.5"),
		zones: []*dnszone.Zone{
			zones.New(t, "corp.example", dnszone.Settings{}, "set db.corp.example A 10.0.0.8", "set toad.corp.example CNAME out.ad.test",
				"set ring.corp.example CNAME ring.cloud.test", "set sub.corp.example NS ns.sub.corp.example", "set ns.sub.corp.example A "+adAddr,
				"set far.corp.example NS dc.ad.test", "set lame.corp.example NS ns.lame.corp.example", "set tosub.corp.example CNAME pc.sub.corp.example",
				"set broken.corp.example CNAME fail.cloud.test"),
			zones.New(t, "example.net", dnszone.Settings{FallThrough: true}, "set a.private.example.net A 10.0.0.9"),
			zones.New(t, "private.test", dnszone.Settings{}),
			forwardedZone(t, "ad.test", deadAddr, adAddr), forwardedZone(t, "open.ad.test", dnszone.Recursors), forwardedZone(t, "dead.test", deadAddr),
			forwardedZone(t, "cloud.internal", "resolver.service.consul"), forwardedZone(t, "10.in-addr.arpa", adAddr),
			forwardedZone(t, "circle.test", "inside.service.consul"),
		},
	}
	core, logs := observer.New(zap.InfoLevel)
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		to, ok := map[string]*testUpstream{s.public.addr.String(): s.public, adAddr + ":53": s.ad, adAddr + ":8053": s.ad}[address]
		if !ok {
			return nil, syscall.ECONNREFUSED
		}
		return new(net.Dialer).DialContext(ctx, network, to.addr.String())
	}
	s.logs = logs
	s.Server, s.dir = ownNamesWith(t, withStubs(Deps{Logger: zap.New(core), Dial: dial}), func(c *Config) {
		if c.Recursion.Upstreams = recursors(s.public.addr); change != nil {
			change(c)
		}
	}, s.zones...)
	s.register("resolver", adAddr, catalog.Passing)
	s.register("inside", "ns.circle.test", catalog.Passing)
	return s
}

func (s *site) apply(changes ...changefeed.Change) {
	s.dir.Apply(changefeed.Batch{Index: s.dir.Index() + 1, Changes: changes})
}

func (s *site) register(service, address string, status catalog.Status) {
	i := instanceAt(service, address, status)
	i.Service.Port = 8053
	s.apply(changefeed.Change{Op: changefeed.NodeSet, Node: i.Node}, changefeed.Change{Op: changefeed.InstanceSet, Instance: i})
}

// asked reports whether the server was asked for a name that ends with a suffix.
func (u *testUpstream) asked(suffix string) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	return slices.ContainsFunc(u.seen, func(m *dns.Msg) bool { return strings.HasSuffix(catalog.Fold(m.Question[0].Name), suffix) })
}

func TestForwardedZones(t *testing.T) {
	s := newSite(t, nil)
	wantAnswers(t, s.Server, "127.0.0.1", map[string]string{
		"dc.ad.test A": "NOERROR dc=10.9.0.1", "none.ad.test A": "NXDOMAIN", "x.dead.test A": "SERVFAIL",
		"pc.cloud.internal A": "NOERROR pc=10.9.0.4", "x.circle.test A": "SERVFAIL",
		"7.0.1.10.in-addr.arpa PTR": "NOERROR 7=pc.ad.test.", "8.0.1.10.in-addr.arpa PTR": "NXDOMAIN",
	})
	if r := ask(t, s.Server, question("1.0.1.10.in-addr.arpa.", dns.TypePTR), false); len(r.Answer) != 1 {
		t.Errorf("the catalog has not filled the gap in a forwarded reverse zone: %v", r)
	}
	if s.public.questions() > 0 {
		t.Errorf("a forwarded name has reached the recursors: %v", s.public.seen)
	}
	if lines := s.logs.FilterField(zap.String("zone", "circle.test")).Len(); lines != 1 {
		t.Errorf("%d lines name the zone whose server is within it", lines)
	}
	wantAnswers(t, s.Server, "127.0.0.1", map[string]string{"www.open.ad.test A": "NOERROR www=192.0.2.2"})
	wantAnswers(t, s.Server, "203.0.113.1", map[string]string{"dc.ad.test A": "REFUSED", "7.0.1.10.in-addr.arpa PTR": "REFUSED"})
	s.register("resolver", adAddr, catalog.Critical)
	wantAnswers(t, s.Server, "127.0.0.1", map[string]string{"pc.cloud.internal A": "NOERROR pc=10.9.0.4", "new.cloud.internal A": "SERVFAIL"})
}

func TestForwardedZonesWithoutRecursors(t *testing.T) {
	s := newSite(t, func(c *Config) { c.Recursion.Upstreams = nil })
	wantAnswers(t, s.Server, "127.0.0.1", map[string]string{
		"dc.ad.test A": "NOERROR dc=10.9.0.1", "pc.sub.corp.example A": "NOERROR pc=10.9.0.2", "www.cloud.test A": "REFUSED",
		"toad.corp.example A": "NOERROR toad=out.ad.test. out=www.example.net.", "corp.example DS": "NOERROR (SOA corp.example. 10)",
	})
}

func TestForwardedZoneByDatacenterAndFile(t *testing.T) {
	s := newSite(t, func(c *Config) {
		c.ForwardZones = map[string][]string{"VPN.test": {adAddr}, "dead.test": {dnszone.Recursors}, "example": {deadAddr}}
	})
	wantAnswers(t, s.Server, "127.0.0.1", map[string]string{
		"pc.vpn.test A": "NOERROR pc=10.9.0.5", "x.dead.test A": "NOERROR x=192.0.2.66", "db.corp.example A": "NOERROR db=10.0.0.8",
		"dc.ad.test A": "NOERROR dc=10.9.0.1",
	})
	elsewhere := dnszone.Forward{Servers: []string{adAddr}, Datacenters: map[string][]string{"dc1": {dnszone.Recursors}}}
	s.apply(zones.Feed(zones.New(t, "ad.test", dnszone.Settings{Forward: elsewhere}))...)
	wantAnswers(t, s.Server, "127.0.0.1", map[string]string{"dc.ad.test A": "NOERROR dc=192.0.2.66"})
	s.apply(zones.Feed(forwardedZone(t, "ad.test", deadAddr))...)
	wantAnswers(t, s.Server, "127.0.0.1", map[string]string{"dc.ad.test A": "SERVFAIL"})
}

// TestChainStartsAgain checks chains between all sources. Each server also has a wrong address for the names of the others.
func TestChainStartsAgain(t *testing.T) {
	s := newSite(t, nil)
	wantAnswers(t, s.Server, "127.0.0.1", map[string]string{
		"db.cloud.test A":       "NOERROR db=db.corp.example. db=10.0.0.8",
		"db.cloud.test CNAME":   "NOERROR db=db.corp.example.",
		"gone.cloud.test A":     "NXDOMAIN gone=gone.corp.example. (SOA corp.example. 10)",
		"toweb.cloud.test A":    "NOERROR toweb=web.service.consul. web=10.1.0.1",
		"toad.cloud.test A":     "NOERROR toad=dc.ad.test. dc=10.9.0.1",
		"toad.corp.example A":   "NOERROR toad=out.ad.test. out=www.example.net. www=192.0.2.1",
		"ring.cloud.test A":     "SERVFAIL",
		"ring.corp.example A":   "SERVFAIL",
		"broken.corp.example A": "SERVFAIL",
	})
}

func TestDelegationIsFollowed(t *testing.T) {
	s := newSite(t, nil)
	wantAnswers(t, s.Server, "127.0.0.1", map[string]string{
		"pc.sub.corp.example A":  "NOERROR pc=10.9.0.2",
		"pc.far.corp.example A":  "NOERROR pc=10.9.0.3",
		"tosub.corp.example A":   "NOERROR tosub=pc.sub.corp.example. pc=10.9.0.2",
		"tosub.cloud.test A":     "NOERROR tosub=pc.sub.corp.example. pc=10.9.0.2",
		"pc.lame.corp.example A": "SERVFAIL",
	})
	const referral = "NOERROR (NS sub.corp.example. 60)"
	wantAnswers(t, s.Server, "203.0.113.1", map[string]string{"pc.sub.corp.example A": referral})
	m := question("pc.sub.corp.example.", dns.TypeA)
	m.RecursionDesired = false
	if got := brief(ask(t, s.Server, m, false)); got != referral || s.public.asked("corp.example.") {
		t.Errorf("without RD: %s; the recursors were asked %v", got, s.public.seen)
	}
}

func TestDSIsAskedOfTheParent(t *testing.T) {
	s := newSite(t, nil)
	wantAnswers(t, s.Server, "127.0.0.1", map[string]string{
		"corp.example DS": "NOERROR corp=1 8 2 00", "ad.test DS": "NOERROR ad=2 8 2 00",
		"private.test DS": "NOERROR (SOA private.test. 10)", "sub.corp.example DS": "NOERROR (SOA corp.example. 10)",
	})
	wantAnswers(t, s.Server, "203.0.113.1", map[string]string{"corp.example DS": "NOERROR (SOA corp.example. 10)"})
}

func TestParentOfPrivateNameExists(t *testing.T) {
	s := newSite(t, nil)
	wantAnswers(t, s.Server, "127.0.0.1", map[string]string{
		"private.example.net A": "NOERROR (SOA example.net. 10)", "other.example.net A": "NXDOMAIN",
	})
}

func TestParentOfZoneExists(t *testing.T) {
	s := newSite(t, func(c *Config) { c.ForwardZones = map[string][]string{"vpn.file.corp.example": {adAddr}} })
	wantAnswers(t, s.Server, "127.0.0.1", map[string]string{"y.corp.example A": "NXDOMAIN (SOA corp.example. 10)", "z.example.net A": "NXDOMAIN"})
	s.apply(zones.Feed(append(s.zones, forwardedZone(t, "x.y.corp.example", adAddr), zones.New(t, "x.z.example.net", dnszone.Settings{}))...)...)
	const empty = "NOERROR (SOA corp.example. 10)"
	wantAnswers(t, s.Server, "127.0.0.1", map[string]string{
		"y.corp.example A": empty, "file.corp.example A": empty, "z.example.net A": "NOERROR (SOA example.net. 10)",
		"x.y.corp.example DS": empty, "other.y.corp.example A": "NXDOMAIN (SOA corp.example. 10)",
	})
}

func TestFallingThroughToForwardedZone(t *testing.T) {
	s := newSite(t, func(c *Config) { c.ForwardZones = map[string][]string{"test": {adAddr}} })
	through := dnszone.Settings{FallThrough: true}
	s.apply(zones.Feed(forwardedZone(t, "ad.test", adAddr), zones.New(t, "lab.ad.test", through, "set a.b.lab.ad.test A 10.0.0.3"),
		zones.New(t, "vpn.test", through), zones.New(t, "x.lab.ad.test", dnszone.Settings{}))...)
	wantAnswers(t, s.Server, "127.0.0.1", map[string]string{
		"a.b.lab.ad.test A": "NOERROR a=10.0.0.3", "secret.lab.ad.test A": "NXDOMAIN", "b.lab.ad.test A": "NOERROR (SOA lab.ad.test. 10)",
		"pc.vpn.test A": "NOERROR pc=10.9.0.5", "x.lab.ad.test DS": "NOERROR (SOA x.lab.ad.test. 10)",
	})
	if s.public.questions() > 0 || !s.ad.asked("secret.lab.ad.test.") {
		t.Errorf("the recursors were asked %v, and the zone's servers %v", s.public.seen, s.ad.seen)
	}
}

func TestAliasIsFlattenedForEveryClient(t *testing.T) {
	s := newSite(t, nil)
	s.register("outside", "www.example.net", catalog.Passing)
	s.apply(zones.Feed(zones.New(t, "shop.test", dnszone.Settings{}, "set shop.test ALIAS outside.service.consul",
		"set www.shop.test CNAME shop.test", "set out.shop.test CNAME www.example.net"))...)
	wantAnswers(t, s.Server, "203.0.113.1", map[string]string{
		"shop.test A": "NOERROR shop=192.0.2.1", "www.example.net A": "REFUSED", "outside.service.consul A": "NOERROR outside=www.example.net.",
		"www.shop.test A": "NOERROR www=shop.test. shop=192.0.2.1", "www.shop.test AAAA": "NOERROR www=shop.test. (SOA shop.test. 0)",
		"out.shop.test A": "NOERROR out=www.example.net.",
	})
}

func TestHostNameThatIsNotKnownFails(t *testing.T) {
	s := newSite(t, nil)
	s.register("failing", "fail.cloud.test", catalog.Passing)
	s.register("missing", "none.cloud.test", catalog.Passing)
	s.register("private", "db.cloud.test", catalog.Passing)
	wantAnswers(t, s.Server, "127.0.0.1", map[string]string{
		"failing.service.consul A": "SERVFAIL", "missing.service.consul A": "NOERROR missing=none.cloud.test.",
		"private.service.consul A": "NOERROR private=db.cloud.test. db=db.corp.example. db=10.0.0.8",
	})
}

func TestSignedMessagesArePassedOn(t *testing.T) {
	s := newSite(t, nil)
	send := func(m *dns.Msg, sign bool, from string) int {
		if sign {
			m.SetTsig("key.", dns.HmacSHA256, 300, 1)
		}
		before := s.ad.questions()
		r, _ := askAs(t, s.Server, m, from, true)
		if passed := s.ad.questions() > before; passed != (r.Rcode != dns.RcodeRefused) || (passed && s.ad.seen[before].IsTsig() == nil) {
			t.Errorf("%v was answered with %v", m, r)
		}
		return r.Rcode
	}
	if got := send(question("pc.ad.test.", dns.TypeSOA), true, "127.0.0.1"); got != dns.RcodeNameError {
		t.Errorf("a signed query: %s", dns.RcodeToString[got])
	}
	for _, zone := range []string{"ad.test.", "sub.corp.example."} {
		if send(new(dns.Msg).SetUpdate(zone), true, "127.0.0.1") != dns.RcodeNameError ||
			send(new(dns.Msg).SetUpdate(zone), false, "127.0.0.1") != dns.RcodeRefused ||
			send(new(dns.Msg).SetUpdate(zone), true, "203.0.113.1") != dns.RcodeRefused {
			t.Errorf("only a signed update of %s from an allowed client is passed on", zone)
		}
	}
}
