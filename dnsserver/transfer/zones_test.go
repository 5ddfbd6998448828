package transfer

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/dns"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"consul.internal/model/changefeed"
	"consul.internal/model/dnszone"
	"consul.internal/test/harness"
	"consul.internal/test/zones"
	"consul.internal/view"
)

const corp = "corp.example."

func open() dnszone.Settings {
	return dnszone.Settings{Transfer: dnszone.Transfer{Allow: []string{"192.0.2.0/24"}}}
}

func (st *state) put(all ...*dnszone.Zone) { st.apply(zones.Feed(all...)...) }

func (st *state) drop(name string) {
	st.apply(changefeed.Change{Op: changefeed.DocumentGone, Document: &changefeed.Document{Zone: &dnszone.Zone{Head: dnszone.Head{Name: name}}}},
		changefeed.Change{Op: changefeed.DocumentGone, Document: &changefeed.Document{Zones: new(dnszone.List)}})
}

// copyZone returns a whole zone.
func (st *state) copyZone(t *testing.T, apex string) (copyOf, uint32) {
	t.Helper()
	rrs, err := st.fetch(t, new(dns.Msg).SetAxfr(apex), nil)
	if err != nil {
		t.Fatal(err)
	}
	return total(t, rrs)
}

// follow updates a copy by IXFR, and checks that the result is the whole zone.
func (st *state) follow(t *testing.T, apex string, c copyOf, serial uint32) (copyOf, uint32, string) {
	t.Helper()
	rrs, err := st.fetch(t, new(dns.Msg).SetIxfr(apex, serial, "ns.", "x."), nil)
	if err != nil {
		t.Fatal(err)
	}
	c, serial, kind := maps.Clone(c).update(t, rrs)
	if want, wantSerial := st.copyZone(t, apex); !maps.Equal(c, want) || serial != wantSerial {
		t.Fatalf("IXFR (%s) gives %d %q, want %d %q", kind, serial, c.sorted(), wantSerial, want.sorted())
	}
	return c, serial, kind
}

func withLog(logs **observer.ObservedLogs) func(*Server) {
	return func(s *Server) {
		core, seen := observer.New(zap.WarnLevel)
		s.deps.Logger, *logs = zap.New(core), seen
	}
}

func withKeys(keys ...dnszone.TSIGKey) func(*Server) {
	return func(s *Server) {
		s.deps.Key = func(name string) *dnszone.TSIGKey {
			if i := slices.IndexFunc(keys, func(k dnszone.TSIGKey) bool { return k.Name == name }); i >= 0 {
				return &keys[i]
			}
			return nil
		}
	}
}

func storedKey(zone string, transfer bool) dnszone.TSIGKey {
	return dnszone.TSIGKey{Name: "second.", Zone: zone, Algorithm: "hmac-sha256", Secret: secret, Transfer: transfer}
}

// TestZoneContent tests that a zone is transferred without any Config, and that the log names the withheld records once.
func TestZoneContent(t *testing.T) {
	var logs *observer.ObservedLogs
	st := newState(t, Config{}, withLog(&logs))
	z := zones.New(t, corp, open(), "set a.corp.example A 10.0.0.1", "set *.apps.corp.example CNAME a.corp.example",
		"set lab.corp.example NS ns.lab.corp.example", "set ns.lab.corp.example A 10.0.0.2", `set x.corp.example TYPE65280 \# 1 ab`)
	st.put(z)
	before, _ := st.copyZone(t, "Corp.Example.")
	if logs.Len() > 0 {
		t.Errorf("logged %v", logs.All())
	}
	z = zones.Edit(t, z, "set@dc1 a.corp.example A 10.0.0.9", "set db.corp.example ALIAS db.service.consul")
	st.put(z)
	st.copyZone(t, corp)
	got, serial := st.copyZone(t, corp)
	want := []string{"*.apps.corp.example. 60 IN CNAME a.corp.example.", "a.corp.example. 60 IN A 10.0.0.1",
		"corp.example. 3600 IN NS ns.consul.", "lab.corp.example. 60 IN NS ns.lab.corp.example.", "ns.lab.corp.example. 60 IN A 10.0.0.2",
		`x.corp.example. 60 CLASS1 TYPE65280 \# 1 ab`}
	if !slices.Equal(got.sorted(), want) || !maps.Equal(got, before) || serial != z.Serial {
		t.Errorf("serial %d, want %d: %q", serial, z.Serial, got.sorted())
	}
	if all := logs.All(); len(all) != 1 || all[0].ContextMap()["left_out"] != int64(2) {
		t.Errorf("logged %v", all)
	}
	r := st.s.ServeUDP(t.Context(), new(dns.Msg).SetIxfr(corp, 1, "ns.", "x."), nil, netip.MustParseAddr("::ffff:192.0.2.7"))
	if len(r.Answer) != 1 || r.Answer[0].(*dns.SOA).Serial != z.Serial {
		t.Errorf("over UDP: %v", r)
	}
	if c := st.s.Counts(); c != (Counts{Full: 3}) {
		t.Errorf("Counts() = %+v, want only 3 full transfers", c)
	}
}

// TestBackslashIsTransferred uses a zone and a free name. The records of the latter are packed twice.
func TestBackslashIsTransferred(t *testing.T) {
	st := newState(t, allowed(), func(*Server) {})
	for _, apex := range []string{corp, "consul."} {
		st.put(zones.New(t, apex, open(), "set a."+apex+` URI 1 1 "a\\b"`))
		rrs, err := st.fetch(t, new(dns.Msg).SetAxfr(apex), nil)
		intact := func(rr dns.RR) bool {
			uri, ok := rr.(*dns.URI)
			return ok && uri.Target == `a\b` // as it is on the wire
		}
		if !slices.ContainsFunc(rrs, intact) {
			t.Errorf("%s has %v: %v", apex, rrs, err)
		}
	}
}

func TestZonePermissions(t *testing.T) {
	ask := func(name string) *dns.Msg { return new(dns.Msg).SetAxfr(name) }
	sign := func(name string) *dns.Msg {
		return ask(name).SetTsig("second.", dns.HmacSHA256, 300, time.Now().Unix())
	}
	const otherSecret = "b3RoZXIgc2VjcmV0IG9mIDIyIGJ5dGVz"
	wrong, none := storedKey(corp, true), dnszone.TSIGKey{}
	wrong.Secret = otherSecret
	same, other := Config{Keys: []Key{{"second", "hmac-sha256", secret}}}, Config{Keys: []Key{{"second", "hmac-sha256", otherSecret}}}
	for _, tt := range []struct {
		name string
		cfg  Config
		key  dnszone.TSIGKey
		ask  *dns.Msg
		want string
	}{
		{"by address", Config{}, none, ask("open.example."), ""},
		{"by the address of another zone", Config{}, none, ask(corp), "REFUSED"},
		{"by the address of the domain", allowed(), none, ask(corp), "REFUSED"},
		{"by the key of the domain", same, none, sign(corp), "REFUSED, signed"},
		{"by its key", Config{}, storedKey(corp, true), sign(corp), ""},
		{"without its key", Config{}, storedKey(corp, true), ask(corp), "REFUSED"},
		{"by a key for updates", Config{}, storedKey(corp, false), sign(corp), "REFUSED, signed"},
		{"by the key of the zone above", Config{}, storedKey("example.", true), sign(corp), "REFUSED, signed"},
		{"by an unknown key", Config{}, none, sign("open.example."), "NOTAUTH BADKEY"},
		{"by another secret", Config{}, wrong, sign(corp), "NOTAUTH BADSIG"},
		{"by a configured key of the same name", same, wrong, sign(corp), "REFUSED, signed"},
		{"beside a configured key of the same name", other, storedKey(corp, true), sign(corp), ""},
		{"the domain by a stored key", other, storedKey("consul.", true), sign("consul."), "REFUSED, signed"},
		{"the domain by a key that is stored too", same, storedKey(corp, true), sign("consul."), ""},
		{"the domain by its zone's address", other, none, ask("consul."), "REFUSED"},
		{"a zone below the domain", Config{}, none, ask("lab.consul."), ""},
		{"a name in a zone", Config{}, none, ask("h1.open.example."), "NOTAUTH"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			st := newState(t, tt.cfg, withKeys(tt.key))
			all := []*dnszone.Zone{zones.New(t, corp, dnszone.Settings{}, zones.Hosts(corp, 3)...)}
			for _, name := range []string{"open.example.", "consul.", "lab.consul."} {
				all = append(all, zones.New(t, name, open(), zones.Hosts(name, 3)...))
			}
			st.put(all...)
			if got := st.verdict(t, tt.ask); got != tt.want {
				t.Errorf("got %q, want %q", got, tt.want)
			}
		})
	}
}

// verdict is like outcome, but accepts a refusal with a valid signature.
func (st *state) verdict(t *testing.T, m *dns.Msg) string {
	t.Helper()
	_, err := st.fetch(t, m.Copy(), nil)
	if m.IsTsig() != nil && err != nil && strings.HasSuffix(err.Error(), fmt.Sprint("rcode: ", dns.RcodeRefused)) {
		return "REFUSED, signed"
	}
	return st.outcome(t, m)
}

// TestZoneIncremental tests that secondaries of any age follow random changes.
func TestZoneIncremental(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	st := newState(t, Config{}, nil)
	z := zones.New(t, corp, open())
	st.put(z)
	var copies [3]copyOf
	var serials [3]uint32
	for i := range copies {
		copies[i], serials[i] = st.copyZone(t, corp)
	}
	kinds := map[string]int{}
	for round := range 200 {
		z = zones.RandomEdit(t, r, z, r.IntN(3))
		e, c := z.Edit(), zones.Change(t, fmt.Sprintf("add ttl.corp.example A 10.0.0.%d", r.IntN(5)))
		if c.KeepTTL, c.Set.TTL = false, uint32(r.IntN(2)); round%7 == 0 && e.Do(&c) == nil {
			z, _ = zones.Try(t, z, e, fmt.Sprintf("set db.corp.example ALIAS db%d.service.consul", round),
				fmt.Sprintf("set corp.example SOA ns. x. 0 %d 2 3 4", round))
		}
		st.put(z)
		for i, every := range []int{1, 9, 90} {
			if (round+1)%every == 0 {
				var kind string
				copies[i], serials[i], kind = st.follow(t, corp, copies[i], serials[i])
				kinds[kind]++
			}
		}
	}
	if kinds["none"] == 0 || kinds["changes"] < 100 || kinds["whole"] < 2 {
		t.Errorf("transfers: %v", kinds)
	}
}

// TestZoneOtherHistory tests that a serial number which has meant other records is never the base of an IXFR.
func TestZoneOtherHistory(t *testing.T) {
	for name, replace := range map[string]func(*state, *dnszone.Zone){
		"created again": func(st *state, z *dnszone.Zone) { st.drop(corp); st.put(z) },
		"replicated":    func(st *state, z *dnszone.Zone) { st.put(z) },
		"restored":      func(st *state, z *dnszone.Zone) { st.reset(z) },
	} {
		t.Run(name, func(t *testing.T) {
			var logs *observer.ObservedLogs
			st := newState(t, Config{}, withLog(&logs))
			st.put(zones.Edit(t, zones.New(t, corp, open()), "set old.corp.example A 10.0.0.1"))
			c, serial := st.copyZone(t, corp)
			z := zones.New(t, corp, open())
			replace(st, z)
			if _, _, kind := st.follow(t, corp, c, serial); kind != "whole" {
				t.Errorf("a secondary that is ahead gets %s", kind)
			}
			if n := logs.FilterMessageSnippet("keeps its old copy").Len(); n != 1 {
				t.Errorf("%d warnings", n)
			}
			for i, want := range []string{"", "whole", "changes"} {
				z = zones.Edit(t, z, fmt.Sprintf("set h%d.corp.example A 10.0.0.2", i))
				st.put(z)
				if z.Serial == serial { // the same number for other records
					continue
				}
				var kind string
				if c, serial, kind = st.follow(t, corp, c, serial); kind != want {
					t.Errorf("step %d: %s, want %s", i, kind, want)
				}
			}
		})
	}
	t.Run("before this server started", func(t *testing.T) {
		st, z := newState(t, Config{}, nil), zones.New(t, corp, open())
		st.reset(z)
		st.put(zones.Edit(t, z, "set new.corp.example A 10.0.0.2"))
		st.follow(t, corp, copyOf{"a record of the former zone": true}, z.Serial)
	})
}

func TestZoneIsWholeAfterAJump(t *testing.T) {
	st, z := newState(t, Config{}, nil), zones.New(t, corp, open())
	st.put(z)
	c, serial := st.copyZone(t, corp)
	step := func(p *dnszone.Patch, want string) {
		t.Helper()
		var err error
		if z, err = z.Apply(p); err != nil {
			t.Fatal(err)
		}
		z = zones.Edit(t, z, "add h.corp.example TXT "+want)
		st.put(z)
		var kind string
		if c, serial, kind = st.follow(t, corp, c, serial); kind != want {
			t.Errorf("got %s, want %s", kind, want)
		}
	}
	later := time.Unix(5_000_000, 0)
	e := z.Edit()
	e.Put(new(zones.Change(t, "set h.corp.example A 10.0.0.1").Set))
	afterIdle, _, err := e.Finish(dnszone.Stamp{Now: later})
	if err != nil {
		t.Fatal(err)
	}
	step(afterIdle, "changes")
	step(z.JumpPatch(0, later, dnszone.Mark{}), "whole")
}

// reset replaces the state by one zone.
func (st *state) reset(z *dnszone.Zone) {
	st.index++
	b := changefeed.Batch{Index: st.index, Reset: true, Changes: zones.Feed(z)}
	st.dir.Apply(b)
	st.s.Apply(b)
}

func readsZones(names ...string) view.Filter {
	f := sees("", "consul")
	f.Zone, f.Rules = func(name string) bool { return slices.Contains(names, name) }, fmt.Sprint(names)
	return f
}

// TestZoneRights tests that secondaries get only what the DNS token may read.
func TestZoneRights(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		st := newGuarded(t, allowed(), true, nil)
		st.put(zones.New(t, corp, open(), zones.Hosts(corp, 2000)...), zones.New(t, "consul.", open(), "set git.consul A 10.0.0.1"))
		ask := new(dns.Msg).SetAxfr(corp)
		if got := st.outcome(t, ask); got != "SERVFAIL" {
			t.Errorf("with unknown rights: %q", got)
		}
		for _, tt := range []struct {
			readable, want string
			free           bool
		}{{"consul.", "REFUSED", true}, {corp, "", false}} {
			st.s.SetRights(readsZones(tt.readable), nil)
			c, _ := st.full(t)
			if got, free := st.outcome(t, ask), c["git.consul.\t60\tIN\tA\t10.0.0.1"]; got != tt.want || free != tt.free {
				t.Errorf("may read %s: %q, free names: %v", tt.readable, got, free)
			}
		}
		if _, err := st.fetch(t, ask, func() { st.s.SetRights(readsZones(), nil) }); err == nil || st.s.Counts().Broken != 1 {
			t.Errorf("after the right was taken away: %v, %+v", err, st.s.Counts())
		}
	})
}

// TestZoneLarge tests that a transfer has one version of a zone, holds up neither changes nor other transfers, and has room for the
// largest records.
func TestZoneLarge(t *testing.T) {
	n := harness.Size(3000, dnszone.MaxZoneRecords-10)
	lines := zones.Hosts(corp, n)
	for i := range 4 {
		lines = append(lines, fmt.Sprintf("set h%d7.corp.example TXT %s", i+1, strings.Repeat(` "`+strings.Repeat("x", 255)+`"`, 230)))
	}
	st, z := newState(t, Config{}, withKeys(storedKey(corp, true))), zones.New(t, corp, open(), lines...)
	st.put(z)
	next := z
	rrs, err := st.fetch(t, new(dns.Msg).SetAxfr(corp).SetTsig("second.", dns.HmacSHA256, 300, time.Now().Unix()), func() {
		former := next.Serial
		next = zones.Edit(t, next, fmt.Sprintf(`set h0.corp.example TXT "%d"`, former))
		st.put(next)
		if rrs, err := st.fetch(t, new(dns.Msg).SetIxfr(corp, former, "ns.", "x."), nil); len(rrs) < 5 || len(rrs) > 6 {
			t.Errorf("a change meanwhile has %d records: %v", len(rrs), err)
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	if c, serial := total(t, rrs); len(c) != n+5 || serial != z.Serial {
		t.Errorf("%d records, serial %d", len(c), serial)
	}
}

// TestFreeNames tests that the transfer of the agent's domain has the names that users have set, unless the catalog wins them.
func TestFreeNames(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var logs *observer.ObservedLogs
		var known atomic.Pointer[[]string]
		known.Store(&[]string{"dc1", "DC2"})
		st := newState(t, allowed(), func(s *Server) {
			withLog(&logs)(s)
			s.deps.Datacenters = func() []string { return *known.Load() }
		})
		synctest.Wait()
		st.apply() // the journal begins after the first version
		base, serial := st.full(t)
		c := base
		check := func(want ...string) {
			t.Helper()
			var kind string
			c, serial, kind = st.follow(t, "consul.", c, serial)
			got := slices.DeleteFunc(c.sorted(), func(rr string) bool { return slices.Contains(base.sorted(), rr) })
			if !slices.Equal(got, want) || len(c) != len(base)+len(want) || kind != "changes" {
				t.Errorf("%s: got %q, want %q", kind, got, want)
			}
		}
		z := zones.New(t, "consul.", dnszone.Settings{}, "set git.consul A 10.0.0.1", "set *.apps.consul CNAME git.consul",
			"set x.dc3.consul A 10.0.0.3", "set x.dc2.consul A 10.0.0.2", "set dc1.consul A 10.0.0.2", "set web.service.consul A 10.0.0.2",
			"set ns.consul A 10.0.0.2", "set *.consul A 10.0.0.2", "set db.consul ALIAS db.service.consul", "set@dc1 git.consul A 10.0.0.2")
		st.put(z, zones.New(t, corp, open(), "set a.corp.example A 10.0.0.1"))
		check("*.apps.consul. 60 IN CNAME git.consul.", "git.consul. 60 IN A 10.0.0.1", "x.dc3.consul. 60 IN A 10.0.0.3")
		st.put(zones.Edit(t, z, "set git.consul A 10.0.0.5", "delete *.apps.consul", "set db2.consul ALIAS db.service.consul"))
		check("git.consul. 60 IN A 10.0.0.5", "x.dc3.consul. 60 IN A 10.0.0.3")
		known.Store(&[]string{"dc1", "dc3", "dc2"})
		st.apply()
		check("git.consul. 60 IN A 10.0.0.5")
		st.drop("consul.")
		check()
		if all := logs.All(); len(all) != 1 || all[0].ContextMap()["left_out"] != int64(3) {
			t.Errorf("logged %v", all)
		}
	})
}
