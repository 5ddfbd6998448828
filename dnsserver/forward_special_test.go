package dnsserver

import (
	"testing"

	"github.com/miekg/dns"

	"consul.internal/model/dnszone"
	"consul.internal/test/zones"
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

// TestEmptyZonesKeepNamesInTheSite tests the guide's recipe for home.arpa and private reverse names.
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
