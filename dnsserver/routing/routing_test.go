package routing

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/miekg/dns"
	"go.uber.org/zap/zaptest"

	"consul.internal/model/dnszone"
	"consul.internal/view"
)

func whole(name string, names ...string) Zone { return Zone{Name: name, Names: names, Complete: true} }

func fallsThrough(name string, names ...string) Zone {
	return Zone{Name: name, FallThrough: true, Names: names, Complete: true}
}

func TestRoutes(t *testing.T) {
	for name, tt := range map[string]struct {
		zones            []Zone
		others           string
		routes, problems string // "consul" is left out of the routes; a shared zone has the prefix ~
	}{
		"whole zones":           {zones: []Zone{whole("b.a.org", "x.b.a.org"), whole("a.org"), whole("z.consul")}, routes: "a.org"},
		"a forwarded zone":      {zones: []Zone{{Name: "ad.org"}}, routes: "ad.org"},
		"RFC 2317":              {zones: []Zone{whole("0/25.2.0.192.in-addr.arpa")}, routes: "0/25.2.0.192.in-addr.arpa"},
		"below a search domain": {zones: []Zone{whole("svc.a.org", "db.svc.a.org")}, others: "a.org", routes: "svc.a.org"},
		"is a search domain":    {zones: []Zone{whole("a.org", "www.a.org")}, others: "a.org", routes: "a.org www.a.org"},
		"above a search domain": {
			zones: []Zone{whole("a.org", "www.a.org", "pc.lan.a.org")}, others: "lan.a.org", routes: "a.org lan.a.org pc.lan.a.org"},
		"a search domain between two zones": {
			zones: []Zone{whole("a.org"), {Name: "ad.lan.a.org"}}, others: "lan.a.org", routes: "a.org ad.lan.a.org lan.a.org"},
		"a record at a search domain":           {zones: []Zone{whole("a.org", "a.org")}, others: "a.org", routes: "a.org", problems: "~a.org"},
		"a search domain in the agent's domain": {others: "service.consul", routes: "service.consul", problems: "~consul"},
		"a forwarded search domain":             {zones: []Zone{{Name: "ad.org"}}, others: "ad.org", routes: "ad.org", problems: "~ad.org"},
		"falls through":                         {zones: []Zone{fallsThrough("a.org", "y.x.a.org", "x.a.org", "b.org")}, routes: "x.a.org"},
		"falls through, with its apex":          {zones: []Zone{fallsThrough("a.org", "a.org", "x.a.org")}, routes: "x.a.org", problems: "a.org"},
		"falls through, and is large":           {zones: []Zone{{Name: "a.org", FallThrough: true}}, problems: "a.org"},
		"falls through within a zone":           {zones: []Zone{whole("a.org"), {Name: "b.a.org", FallThrough: true}}, routes: "a.org"},
		"hostile names": {
			zones:    []Zone{whole(""), whole("."), fallsThrough("a b"), whole("~."), whole("a..b"), fallsThrough("a.org", "$(x).a.org", ".")},
			problems: " . a b a..b a.org ~."},
	} {
		routes, found := Routes("consul", Listing{Zones: tt.zones}, strings.Fields(tt.others))
		var problems []string
		for _, p := range found {
			problems = append(problems, map[bool]string{true: "~"}[!p.Severity.IsFault()]+p.Subjects[0])
		}
		want := append(strings.Fields(tt.routes), "consul")
		slices.Sort(want)
		if got := strings.Join(problems, " "); !slices.Equal(routes, want) || got != tt.problems {
			t.Errorf("%s: Routes returned %q with problems for %q, want %q and %q", name, routes, got, want, tt.problems)
		}
	}
}

func TestWholeZonesComeFirstAtTheLimit(t *testing.T) {
	l := Listing{Domains: []string{"consul", "alt.example"}, Zones: []Zone{fallsThrough("a.org", "x.a.org")}}
	for i := range MaxRoutes - 1 {
		l.Zones = append(l.Zones, whole(fmt.Sprintf("z%03d.example", i)))
	}
	routes, problems := Routes("consul", l, nil)
	if len(routes) != MaxRoutes || !slices.Contains(routes, "alt.example") || len(problems) != 2 || problems[1].Subjects[0] != "z254.example" {
		t.Errorf("Routes returned %d routes and %+v, want %d with alt.example, and problems for a.org and z254.example",
			len(routes), problems, MaxRoutes)
	}
}

func TestReadListingDistrustsTheFile(t *testing.T) {
	dir := t.TempDir()
	in := func(name string) string { return filepath.Join(dir, name) }
	if err := errors.Join(
		os.WriteFile(in("good"), []byte(`{"Domains":["consul"]}`), 0o600), os.Symlink("good", in("link")), syscall.Mkfifo(in("pipe"), 0o600),
		os.WriteFile(in("large"), []byte("{}"+strings.Repeat(" ", maxListing)), 0o600), os.WriteFile(in("other"), []byte("secret"), 0o600),
		os.WriteFile(in("zones"), []byte(`{"Zones":[`+strings.Repeat("{},", maxListingValues)+"{}]}"), 0o600),
		os.WriteFile(in("names"), []byte(`{"Zones":[{"Names":[`+strings.Repeat(`"",`, maxListingValues)+`""]}]}`), 0o600),
	); err != nil {
		t.Fatal(err)
	}
	if l, err := ReadListing(in("good")); err != nil || len(l.Domains) != 1 {
		t.Errorf("ReadListing(good) = %+v, %v, want one domain", l, err)
	}
	for _, name := range []string{"link", "pipe", "large", "other", "zones", "names", "."} {
		if _, err := ReadListing(in(name)); err == nil || strings.Contains(err.Error(), "secret") {
			t.Errorf("ReadListing(%s) returned %v, want an error without the content", name, err)
		}
	}
}

// source is a Source whose zones a test replaces.
type source struct {
	sync.Mutex
	list  *dnszone.List
	zones map[string]*dnszone.Zone
}

func (s *source) Zones(context.Context) *dnszone.List {
	s.Lock()
	defer s.Unlock()
	return s.list
}

func (s *source) Zone(_ context.Context, apex, _ string) (*dnszone.Zone, view.State, error) {
	s.Lock()
	defer s.Unlock()
	return s.zones[apex], view.State{}, nil
}

func TestPublisher(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dataDir, src := t.TempDir(), new(source)
		forward := func(name, server string) dnszone.ListEntry {
			return dnszone.ListEntry{Name: name, Forward: &dnszone.Forward{Servers: []string{server}}}
		}
		start := func() (stop func()) {
			p := &Publisher{DataDir: dataDir, Datacenter: "dc1", Source: src, Logger: zaptest.NewLogger(t), Local: func() ([]string, *dnszone.List) {
				return []string{"Consul.", ""}, dnszone.NewList([]dnszone.ListEntry{forward("vpn.org.", "10.0.0.1")})
			}}
			p.Replies = func() Replies { return Replies{} }
			var wg sync.WaitGroup
			ctx, cancel := context.WithCancel(t.Context())
			wg.Go(func() { p.Run(ctx) })
			return func() { cancel(); wg.Wait() }
		}
		expect := func(when string, list *dnszone.List, zones map[string]*dnszone.Zone, want Listing) {
			t.Helper()
			src.Lock()
			src.list, src.zones = list, zones
			src.Unlock()
			time.Sleep(2 * publishEvery)
			synctest.Wait()
			if got, _ := ReadListing(ListingFile(dataDir)); !cmp.Equal(got, want) {
				t.Errorf("%s, the listing differs (-want +got):\n%s", when, cmp.Diff(want, got))
			}
		}
		list := dnszone.NewList([]dnszone.ListEntry{
			{Name: "a.org.", FallThrough: true}, {Name: "large.org.", Large: true}, forward("ad.org.", "10.0.0.2"), forward("www.ad.org.", dnszone.Recursors),
		})
		zones := map[string]*dnszone.Zone{"a.org.": zoneWith(t, "a.org.", map[string]string{
			"www.a.org.": "", "*.dev.a.org.": "dc1", "far.a.org.": "dc2",
		})}
		want := Listing{Domains: []string{"consul"}, Zones: []Zone{
			fallsThrough("a.org", "dev.a.org", "www.a.org"), {Name: "ad.org"}, {Name: "large.org"}, {Name: "vpn.org"},
		}}

		stop := start()
		expect("without a request", list, zones, Listing{})
		if err := errors.Join(os.Mkdir(filepath.Dir(LinkRequest(dataDir)), 0o700), os.WriteFile(LinkRequest(dataDir), nil, 0o600)); err != nil {
			t.Fatal(err)
		}
		expect("with a request", list, zones, want)
		stop()
		if err := os.Remove(ResetFile(dataDir)); err != nil {
			t.Errorf("the agent has not asked for a reset: %v", err)
		}
		defer start()()
		expect("while a server loads its data", dnszone.UnknownList(), nil, want)
		if _, err := os.Stat(ResetFile(dataDir)); err != nil {
			t.Errorf("the agent has not asked for a reset at its second start: %v", err)
		}
		expect("while a zone cannot be loaded", list, nil, want)
		expect("without zones", nil, nil, Listing{Domains: want.Domains, Zones: []Zone{{Name: "vpn.org"}}})
	})
}

// zoneWith returns a zone with an address record for each name, in the given datacenter.
func zoneWith(t *testing.T, apex string, datacenters map[string]string) *dnszone.Zone {
	e, err := dnszone.Create(apex)
	if err != nil {
		t.Fatal(err)
	}
	for name, dc := range datacenters {
		e.Put(&dnszone.Set{Name: name, Type: dnszone.Type(dns.TypeA), Datacenter: dc, Data: []dnszone.Data{{10, 0, 0, 1}}})
	}
	_, z, err := e.Finish(dnszone.Stamp{Domain: "consul."})
	if err != nil {
		t.Fatal(err)
	}
	return z
}
