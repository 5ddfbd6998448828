package dnsserver

import (
	"strings"
	"testing"

	"github.com/miekg/dns"

	"consul.internal/model/dnszone"
	"consul.internal/test/zones"
	"consul.internal/view"
)

func TestSpecialUseNames(t *testing.T) {
	u := startUpstream(t, "shop.tor.onion. 0 IN A 192.0.2.1", "notlocalhost. 0 IN A 192.0.2.2", "localhost.example. 0 IN A 192.0.2.3")
	s, _ := ownNames(t, func(c *Config) { c.Recursion.Upstreams = recursors(u.addr) },
		zones.New(t, "dev.localhost", dnszone.Settings{}, "set db.dev.localhost A 10.0.0.8", "set me.dev.localhost CNAME localhost"),
		forwardedZone(t, "tor.onion", dnszone.Recursors))
	wantAnswers(t, s, "127.0.0.1", map[string]string{
		"localhost A": "NOERROR localhost=127.0.0.1", "App.LocalHost AAAA": "NOERROR App=::1", "localhost MX": "NOERROR (SOA localhost. 60)",
		"x.onion A": "NXDOMAIN (SOA onion. 60)", "invalid NS": "NXDOMAIN (SOA invalid. 60)", "a.b.INVALID A": "NXDOMAIN (SOA invalid. 60)",
		"db.dev.localhost A": "NOERROR db=10.0.0.8", "me.dev.localhost A": "NOERROR me=localhost. localhost=127.0.0.1",
	})
	if n := u.questions(); n != 0 {
		t.Errorf("the recursor got %d queries, want none", n)
	}
	wantAnswers(t, s, "127.0.0.1", map[string]string{
		"shop.tor.onion A": "NOERROR shop=192.0.2.1", "notlocalhost A": "NOERROR notlocalhost=192.0.2.2",
		"localhost.example A": "NOERROR localhost=192.0.2.3",
	})
	wantAnswers(t, s, "198.51.100.1", map[string]string{"localhost A": "REFUSED"})
	e, err := Direct{s: s}.Explain(t.Context(), "x.onion", "A", u.addr.Addr())
	if err != nil || len(e.Steps) != 1 || e.Steps[0].Source != dnszone.FromSpecialUse || e.By == "recursors" {
		t.Errorf("Explain: %+v, %v", e, err)
	}
}

func TestEmptyZonesKeepNamesInTheSite(t *testing.T) {
	u := startUpstream(t)
	s, _ := ownNames(t, func(c *Config) { c.Recursion.Upstreams = recursors(u.addr) },
		zones.New(t, "home.arpa", dnszone.Settings{}), zones.New(t, "10.in-addr.arpa", dnszone.Settings{}))
	for name, answers := range map[string]int{"nas.home.arpa.": 0, "7.7.7.10.in-addr.arpa.": 0, "1.0.1.10.in-addr.arpa.": 1} {
		r, _ := askAs(t, s, question(name, dns.TypePTR), "127.0.0.1", false)
		if len(r.Answer) != answers || (answers == 0) != (r.Rcode == dns.RcodeNameError) || u.questions() != 0 {
			t.Errorf("%s: got %s after %d queries to the recursor, want %d records after none", name, brief(r), u.questions(), answers)
		}
	}
}

func TestKeepPrivateNames(t *testing.T) {
	u := startUpstream(t, "a.open.home.arpa. 0 IN A 192.0.2.1", "nas.home.arpa. 60 IN A 192.0.2.2", "out.test. 0 IN CNAME nas.home.arpa.")
	ad := startUpstream(t, "1.0.9.10.in-addr.arpa. 0 IN PTR dc.test.")
	s, _ := ownNames(t, func(c *Config) { c.Recursion.Upstreams = recursors(u.addr) },
		zones.New(t, "lab.site.home.arpa", dnszone.Settings{FallThrough: true},
			"set db.lab.site.home.arpa A 10.0.0.8", "set to.lab.site.home.arpa CNAME nas.home.arpa"),
		forwardedZone(t, "9.10.in-addr.arpa", ad.addr.String()), forwardedZone(t, "open.home.arpa", dnszone.Recursors))
	wantAnswers(t, s, "127.0.0.1", map[string]string{"nas.home.arpa A": "NOERROR nas=192.0.2.2"})
	cfg := s.live.Load().cfg
	cfg.KeepPrivateNames = true
	if err := s.Reload(cfg); err != nil {
		t.Fatal(err)
	}
	const home, ten = " (SOA home.arpa. 60)", " (SOA 10.in-addr.arpa. 60)"
	kept := map[string]string{
		"NAS.Home.arpa A":           "NXDOMAIN" + home,
		"home.arpa A":               "NOERROR" + home,
		"home.arpa NS":              "NOERROR home=home.arpa.",
		"site.home.arpa A":          "NOERROR" + home,
		"open.home.arpa DS":         "NOERROR" + home,
		"db.lab.site.home.arpa A":   "NOERROR db=10.0.0.8",
		"no.lab.site.home.arpa A":   "NXDOMAIN" + home,
		"to.lab.site.home.arpa A":   "NXDOMAIN to=nas.home.arpa." + home,
		"7.7.7.10.in-addr.arpa PTR": "NXDOMAIN" + ten,
		"1.10.in-addr.arpa NS":      "NOERROR" + ten,
		"1.0.9.10.in-addr.arpa PTR": "NOERROR 1=dc.test.",
	}
	before := u.questions()
	wantAnswers(t, s, "127.0.0.1", kept)
	for text, want := range kept {
		name, qtype, _ := strings.Cut(text, " ")
		e, err := Direct{s: s}.Explain(t.Context(), name, qtype, u.addr.Addr())
		if err != nil || !strings.HasPrefix(want, e.Status) || e.By == "recursors" {
			t.Errorf("Explain(%s) = %+v, %v; want %s, not by the recursors", text, e, err, want)
		}
	}
	for _, program := range []bool{false, true} {
		m := question("1.0.1.10.in-addr.arpa.", dns.TypePTR)
		r, _ := s.answer(&request{from: client{addr: u.addr.Addr(), program: program}, live: s.current(), msg: m})
		if len(r.Answer) != 1 {
			t.Errorf("an address in the catalog gave %s (machine's port: %v), want one record", brief(r), program)
		}
	}
	if n := u.questions() - before; n != 0 {
		t.Errorf("the recursor got %d queries, want none", n)
	}
	wantAnswers(t, s, "127.0.0.1", map[string]string{
		"a.open.home.arpa A": "NOERROR a=192.0.2.1", "out.test A": "NXDOMAIN out=nas.home.arpa." + home,
	})
}

func TestWhichNamesArePrivate(t *testing.T) {
	u := startUpstream(t)
	s, _ := ownNames(t, func(c *Config) { c.Recursion.Upstreams, c.KeepPrivateNames = recursors(u.addr), true })
	check := func(name string, qtype uint16, want bool) {
		before := u.questions()
		askAs(t, s, question(name, qtype), "127.0.0.1", false)
		if kept := u.questions() == before; kept != want {
			t.Errorf("%s %s is kept from the recursor: %v, want %v", name, dns.Type(qtype), kept, want)
		}
	}
	check("home.arpa.", dns.TypeDS, false)
	check("myhome.arpa.", dns.TypeA, false)
	for want, addresses := range map[bool]string{
		true: `10.0.0.1 172.16.0.1 172.31.0.1 192.168.0.1 100.64.0.1 100.127.0.1 0.1.1.1 127.0.0.9 169.254.0.1 192.0.2.1 198.51.100.1
			203.0.113.1 255.255.255.255 :: ::1 fd00::1 fe80::1 fe90::1 fea0::1 febf::1 2001:db8::1`,
		false: "110.0.0.1 172.15.0.1 172.32.0.1 100.63.0.1 100.128.0.1 192.0.3.1 ::2 fc00::1 fec0::1 2001:db9::1",
	} {
		for address := range strings.FieldsSeq(addresses) {
			name, _ := dns.ReverseAddr(address)
			check(name, dns.TypePTR, want)
		}
	}
}

// TestPrivateAddressWithoutCatalog tests R1: not knowing is SERVFAIL.
func TestPrivateAddressWithoutCatalog(t *testing.T) {
	u := startUpstream(t)
	unready := &testSource{Local: view.NewLocal("dc1", view.NewDirectory())}
	s, _ := opened(t, unready, func(c *Config) { c.Recursion.Upstreams, c.KeepPrivateNames = recursors(u.addr), true })
	r, _ := askAs(t, s, question(unknownPTR, dns.TypePTR), "127.0.0.1", false)
	if r.Rcode != dns.RcodeServerFailure || u.questions() != 0 {
		t.Errorf("got %s after %d queries to the recursor, want SERVFAIL after none", brief(r), u.questions())
	}
}

func TestStillRouted(t *testing.T) {
	u := startUpstream(t)
	s, _ := ownNames(t, func(c *Config) { c.Recursion.Upstreams = recursors(u.addr) }, forwardedZone(t, "ad.test", u.addr.String()))
	wantRouted := func(name, zone string, want bool) {
		t.Helper()
		if got := s.stillRouted(dns.Question{Name: name, Qtype: dns.TypeA}, zone); got != want {
			t.Errorf("stillRouted(%s, %q) = %t, want %t", name, zone, got, want)
		}
	}
	wantRouted("nas.home.arpa.", "", true)
	wantRouted("dc.ad.test.", "ad.test.", true)
	wantRouted("dc.ad.test.", "", false)
	cfg := s.live.Load().cfg
	cfg.KeepPrivateNames = true
	if err := s.Reload(cfg); err != nil {
		t.Fatal(err)
	}
	wantRouted("nas.home.arpa.", "", false)
}
