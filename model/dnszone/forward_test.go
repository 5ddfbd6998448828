package dnszone

import (
	"strings"
	"testing"

	"github.com/miekg/dns"
)

func forwardTo(servers ...string) Settings { return Settings{Forward: Forward{Servers: servers}} }

func TestForwardIsNormalized(t *testing.T) {
	s := forwardTo("10.0.0.1", "10.0.0.1:53", "2001:db8::1", "tls://10.0.0.2#R.example", "DNS.service.consul", "dns.service.consul:54")
	s.Forward.Datacenters = map[string][]string{"DC2": {"recursors"}}
	got, err := s.normalized()
	const want = "10.0.0.1:53,[2001:db8::1]:53,tls://10.0.0.2:853#r.example,dns.service.consul.,dns.service.consul.:54 dc2=recursors"
	if err != nil || got.Forward.String() != want {
		t.Errorf("got %v, %v", got.Forward, err)
	}
	if in := got.Forward.In("Dc2"); len(in) != 1 || len(got.Forward.In("dc3")) != 5 {
		t.Errorf("dc2 has %v", in)
	}
}

func TestForwardRefuses(t *testing.T) {
	for want, s := range map[string]Settings{
		"not an IP address":   forwardTo("10.0.0"),
		"every address":       forwardTo("0.0.0.0"),
		"no port":             forwardTo("dns.service.consul:0"),
		"must stand alone":    forwardTo("10.0.0.1", Recursors),
		"the limit is 16":     forwardTo(make([]string, MaxForwardServers+1)...),
		"no server is given":  {Forward: Forward{Datacenters: map[string][]string{"dc2": {"10.0.0.1"}}}},
		"name of a datacente": {Forward: Forward{[]string{Recursors}, map[string][]string{"dc 2": {"10.0.0.1"}}}},
		"cannot fall through": {FallThrough: true, Forward: Forward{Servers: []string{"10.0.0.1"}}},
	} {
		if _, err := s.normalized(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v: got %v, want %q", s, err, want)
		}
	}
}

func TestForwardedZoneKeepsItsType(t *testing.T) {
	create := func(s Settings) *Zone {
		e, _ := Create("ad.example")
		e.Configure(s)
		_, z, err := e.Finish(Stamp{Index: 1, Domain: "consul."})
		if err != nil {
			t.Fatal(err)
		}
		return z
	}
	own, forwarded := create(Settings{}), create(forwardTo("10.0.0.1"))
	if l := ListOf([]*Zone{forwarded}); len(l.Zones) != 0 || len(l.Forwarded) != 1 {
		t.Errorf("release 0.3.0 would see the zone in %+v", l)
	}
	rr, _ := dns.NewRR("a.ad.example. 60 IN A 10.0.0.9")
	set, _ := SetOf(rr)
	toForwarded, toOwn, write := own.Edit(), forwarded.Edit(), forwarded.Edit()
	toForwarded.Configure(forwarded.Settings)
	toOwn.Configure(Settings{})
	write.Put(set)
	for want, e := range map[string]*Editor{"cannot be forwarded": toForwarded, "at least one server": toOwn, "no records here": write} {
		if _, _, err := e.Finish(Stamp{Index: 2, Domain: "consul."}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	move := forwarded.Edit()
	move.Configure(forwardTo("10.0.0.2"))
	if p, _, err := move.Finish(Stamp{Index: 2, Domain: "consul."}); p == nil {
		t.Errorf("another server is no change: %v", err)
	}
}

func FuzzParseServer(f *testing.F) {
	for _, seed := range []string{"10.0.0.1", "[::1]:1", "tls://10.0.0.1#a", "a.service.consul:53", `a\.b`} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		s, err := ParseServer(text)
		if err != nil {
			return
		}
		if again, err := ParseServer(s.String()); err != nil || again != s {
			t.Errorf("%q became %v, and then %v, %v", text, s, again, err)
		}
	})
}
