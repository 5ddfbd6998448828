package server_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/model/dnszone"
	"consul.internal/rpc"
	"consul.internal/server"
	"consul.internal/server/backend"
	"consul.internal/store"
	"consul.internal/test/zones"
)

const corpZone = "corp.example."

// zoneWrite returns a request with the changes of some lines; see zones.Change.
func zoneWrite(t *testing.T, zone string, lines ...string) *rpc.ZoneApplyRequest {
	in := &rpc.ZoneApplyRequest{Zone: zone}
	for _, line := range lines {
		in.Changes = append(in.Changes, zones.Change(t, line))
	}
	return in
}

// resetZones leaves the zone corp.example without records.
func (m *matrix) resetZones(t *testing.T) {
	do0(t, m, rpc.ZoneDelete, &rpc.ZoneDeleteRequest{Zone: "consul."})
	do0(t, m, rpc.ZoneDelete, &rpc.ZoneDeleteRequest{Zone: "new.corp.example."})
	in := zoneWrite(t, corpZone, "delete db.corp.example")
	in.Create, in.Settings = true, new(dnszone.Settings)
	do0(t, m, rpc.ZoneApply, in)
}

func zoneCalls() map[string]call {
	write := func(in rpc.ZoneApplyRequest, lines ...string) call {
		return plain(rpc.ZoneApply, func(m *matrix, s string) *rpc.ZoneApplyRequest {
			own := in
			own.Target, own.Changes = by(s), zoneWrite(m.t, "", lines...).Changes
			return &own
		})
	}
	closest, create := rpc.ZoneApplyRequest{}, rpc.ZoneApplyRequest{Zone: "new.corp.example.", Create: true}
	return map[string]call{
		"Zone.Apply create":        write(create),
		"Zone.Apply import":        write(rpc.ZoneApplyRequest{Zone: corpZone, Create: true}, "set db.corp.example A 10.0.0.1"),
		"Zone.Apply settings":      write(rpc.ZoneApplyRequest{Zone: corpZone, Settings: &dnszone.Settings{FallThrough: true}}),
		"Zone.Apply record":        write(closest, "set db.corp.example A 10.0.0.1"),
		"Zone.Apply restore":       write(rpc.ZoneApplyRequest{Zone: corpZone, Restore: true}, "set db.corp.example A 10.0.0.1"),
		"Zone.Apply part":          write(rpc.ZoneApplyRequest{Zone: corpZone, Upload: "u", More: true}),
		"Zone.Apply in the domain": write(closest, "set git.consul A 10.0.0.1"),
		"Zone.Apply service alias": write(closest, "set db.corp.example ALIAS v1.web.service.consul"),
		"Zone.Apply node alias":    write(closest, "set db.corp.example ALIAS n1.node.consul"),
		"Zone.Apply query alias":   write(closest, "set db.corp.example ALIAS q.query.consul"),
		"Zone.Accept": func(m *matrix, s string) (bool, error) {
			_, err := rpc.Call(m.t.Context(), m, rpc.ZoneAccept, &rpc.ZoneSourceRequest{Target: by(s), Zone: corpZone, Held: "0"})
			return true, unlessConflict(err)
		},
		"Zone.Detach": func(m *matrix, s string) (bool, error) {
			_, err := rpc.Call(m.t.Context(), m, rpc.ZoneDetach, &rpc.ZoneSourceRequest{Target: by(s), Zone: corpZone})
			return true, unlessConflict(err)
		},
		"Zone.Overtake": func(m *matrix, s string) (bool, error) {
			_, err := rpc.Call(m.t.Context(), m, rpc.ZoneOvertake, &rpc.ZoneSourceRequest{Target: by(s), Zone: corpZone})
			return true, err
		},
		"Zone.Notify": plain(rpc.ZoneNotify, func(_ *matrix, s string) *rpc.ZoneNotifyRequest { return &rpc.ZoneNotifyRequest{Target: by(s)} }),
		"Zone.Delete": plain(rpc.ZoneDelete, func(_ *matrix, s string) *rpc.ZoneDeleteRequest {
			return &rpc.ZoneDeleteRequest{Target: by(s), Zone: corpZone}
		}),
		"Zone.List": look(rpc.ZoneList, func(_ *matrix, s string) *rpc.ZoneListRequest { return &rpc.ZoneListRequest{ReadOptions: asking(s)} },
			func(_ *matrix, out *rpc.ZoneListReply) bool { return len(out.Zones) > 0 }),
		"Zone.Unanswered": look(rpc.ZoneUnanswered, func(_ *matrix, s string) *rpc.UnansweredRequest { return &rpc.UnansweredRequest{Target: by(s)} },
			func(_ *matrix, out *rpc.UnansweredReply) bool { return len(out.Zones) > 0 }),
		"Zone.Unanswered causes": look(rpc.ZoneUnanswered, func(_ *matrix, s string) *rpc.UnansweredRequest {
			return &rpc.UnansweredRequest{Target: by(s), Causes: []rpc.ZoneCause{{Zone: "corp.example", Lacks: rpc.LacksZone}}}
		}, func(_ *matrix, out *rpc.UnansweredReply) bool { return len(out.Zones) > 0 }),
		"Zone.Records": plain(rpc.ZoneRecords, func(_ *matrix, s string) *rpc.ZoneRecordsRequest {
			return &rpc.ZoneRecordsRequest{ReadOptions: asking(s), Name: "db.corp.example."}
		}),
		"Zone.Fetch": plain(rpc.ZoneFetch, func(_ *matrix, s string) *rpc.ZoneFetchRequest {
			return &rpc.ZoneFetchRequest{ReadOptions: asking(s), Zone: corpZone}
		}),
	}
}

// unlessConflict drops the error that a token with the right gets because the zone is not a secondary one.
func unlessConflict(err error) error {
	if errors.Is(err, fault.Conflict) {
		return nil
	}
	return err
}

// withCorpZone runs a test in fake time, on a server without ACLs that has the zone corp.example and the service web.
func withCorpZone(t *testing.T, test func(t *testing.T, s *server.Server, st *store.Store)) {
	synctest.Test(t, func(t *testing.T) {
		s, st := openAs(t, true, time.Second, func(c *backend.Config, _ *server.Deps) { c.AltDomain = "alt.example" })
		do(t, s, rpc.CatalogRegister, register("web", 80))
		do(t, s, rpc.ZoneApply, &rpc.ZoneApplyRequest{Zone: corpZone, Create: true})
		test(t, s, st)
	})
}

// wantZoneRefusal checks that a write fails with a kind and a text, and changes nothing.
func wantZoneRefusal(t *testing.T, s rpc.Caller, st *store.Store, in *rpc.ZoneApplyRequest, kind fault.Kind, text string) {
	t.Helper()
	before := zoneSums(st)
	_, err := rpc.Call(t.Context(), s, rpc.ZoneApply, in)
	if !errors.Is(err, kind) || !strings.Contains(err.Error(), text) || !slices.Equal(before, zoneSums(st)) {
		t.Errorf("got %v, want %s with %q and no change", err, kind, text)
	}
}

func TestZoneWritesAreChecked(t *testing.T) {
	withCorpZone(t, func(t *testing.T, s *server.Server, st *store.Store) {
		const reserved = "the catalog answers the name"
		for lines, text := range map[string]string{
			"set web.service.consul A 10.0.0.1":                                               reserved,
			"set ns.consul A 10.0.0.1":                                                        reserved,
			"set _x.consul TXT a":                                                             reserved,
			"set a.dc1.consul A 10.0.0.1":                                                     reserved,
			"set consul TXT a":                                                                reserved,
			"set a.corp.example ALIAS example.com":                                            "use a CNAME",
			"set a.corp.example ALIAS web.connect.consul":                                     "use a CNAME",
			"set a.corp.example ALIAS a.corp.example":                                         "loop",
			"set a.corp.example A 10.0.0.1|set a.example A 10.0.0.1":                          "a.example A: the name is outside the DNS zone corp.example",
			"set a.corp.example A 10.0.0.1|set a.corp.example CNAME b.example":                "a CNAME cannot stand beside other data",
			"set a.corp.example CNAME b.corp.example|set b.corp.example CNAME a.corp.example": "loop",
		} {
			wantZoneRefusal(t, s, st, zoneWrite(t, "", strings.Split(lines, "|")...), fault.Invalid, text)
		}
		for zone, text := range map[string]string{
			".": "the root", "service.consul.": reserved, "dc1.consul.": reserved, "a.alt.example.": "alt_domain", "": "names no DNS zone",
		} {
			wantZoneRefusal(t, s, st, &rpc.ZoneApplyRequest{Zone: zone, Create: true}, fault.Invalid, text)
		}
		wantZoneRefusal(t, s, st, zoneWrite(t, "", "set a.example A 10.0.0.1"), fault.NotFound, "a.example is in no DNS zone")
		wantZoneRefusal(t, s, st, zoneWrite(t, "example.", "set a.example A 10.0.0.1"), fault.NotFound, "example does not exist")

		if do(t, s, rpc.ZoneApply, zoneWrite(t, "", "delete git.consul")).Changed || len(zoneSums(st)) != 1 {
			t.Error("a deletion has created the zone of the domain")
		}
		if out := do(t, s, rpc.ZoneApply, zoneWrite(t, "", "set git.consul A 10.0.0.1")); out.Zone.Name != "consul." {
			t.Errorf("written to %+v", out.Zone)
		}
	})
}

func TestZoneWarnings(t *testing.T) {
	withCorpZone(t, func(t *testing.T, s *server.Server, _ *store.Store) {
		do(t, s, rpc.ZoneApply, &rpc.ZoneApplyRequest{Zone: "lab.corp.example.", Create: true})
		for _, c := range [][2]string{
			{"set a.corp.example ALIAS web.service.consul", ""},
			{"set b.corp.example ALIAS wbe.service.consul", "wbe.service.consul does not exist yet"},
			{"set c.corp.example ALIAS n7.node.consul", "n7.node.consul does not exist yet"},
			{"set@dc1 d.corp.example A 10.0.0.1", ""},
			{"set@dc9 d.corp.example A 10.0.0.1", "no such datacenter"},
			{"set e.corp.example CNAME www", "the data names www, which has no domain"},
			{"set e.corp.example CNAME www", ""},
			{"set corp.example MX 0 .", ""},
			{"set a.lab.corp.example TXT a", "belongs to DNS zone lab.corp.example"},
			{"set sub.corp.example NS ns.sub.corp.example", "has no address yet"},
			{"set ns.sub.corp.example A 10.0.0.1", ""},
			{"set a.sub.corp.example TXT a", "sub.corp.example has an NS or DNAME record"},
		} {
			got := do(t, s, rpc.ZoneApply, zoneWrite(t, corpZone, c[0])).Warnings
			if (len(got) == 0) != (c[1] == "") || !strings.Contains(fmt.Sprint(got), c[1]) {
				t.Errorf("%s: got %q, want %q", c[0], got, c[1])
			}
		}
	})
}

func TestZoneCheckAndSet(t *testing.T) {
	withCorpZone(t, func(t *testing.T, s *server.Server, st *store.Store) {
		in := zoneWrite(t, corpZone, "add a.corp.example A 10.0.0.1")
		in.Changes[0].CAS = new(uint64)
		index := do(t, s, rpc.ZoneApply, in).Zone.ModifyIndex
		wantZoneRefusal(t, s, st, in, fault.Conflict, "a.corp.example A has the index")

		other := zoneWrite(t, corpZone, "set b.corp.example A 10.0.0.2")
		other.CAS = &index
		do(t, s, rpc.ZoneApply, other)
		wantZoneRefusal(t, s, st, other, fault.Conflict, "DNS zone corp.example has the index")
		wantZoneRefusal(t, s, st, &rpc.ZoneApplyRequest{Zone: corpZone, Create: true, CAS: new(uint64)}, fault.Conflict, "instead of 0")
		if _, err := rpc.Call(t.Context(), s, rpc.ZoneDelete, &rpc.ZoneDeleteRequest{Zone: corpZone, CAS: &index}); !errors.Is(err, fault.Conflict) {
			t.Errorf("deletion: %v", err)
		}

		in = zoneWrite(t, corpZone, "delete a.corp.example A")
		in.Changes[0].CAS = &index // a write to another name leaves the index of this one
		if out := do(t, s, rpc.ZoneApply, in); !out.Changed || out.Zone.Records != 1 {
			t.Errorf("got %+v", out)
		}
	})
}

func TestZoneUploads(t *testing.T) {
	withCorpZone(t, func(t *testing.T, s *server.Server, st *store.Store) {
		part := func(id string, n int, more bool) *rpc.ZoneApplyRequest {
			in := zoneWrite(t, corpZone, fmt.Sprintf("set %s%d.corp.example A 10.0.0.1", id, n))
			in.Upload, in.Part, in.More = id, n, more
			return in
		}
		const lacks = "lacks the earlier parts"
		before := zoneSums(st)
		for _, id := range []string{"evicted", "skips", "late", "whole", "fifth"} {
			do(t, s, rpc.ZoneApply, part(id, 0, true))
			time.Sleep(time.Second)
		}
		wantZoneRefusal(t, s, st, part("evicted", 1, false), fault.Conflict, lacks)
		wantZoneRefusal(t, s, st, part("skips", 2, false), fault.Conflict, lacks)
		time.Sleep(40 * time.Second)
		do(t, s, rpc.ZoneApply, part("whole", 1, true))
		time.Sleep(40 * time.Second)
		wantZoneRefusal(t, s, st, part("late", 1, false), fault.Conflict, lacks)
		if !slices.Equal(before, zoneSums(st)) {
			t.Error("a part has taken effect before the last one")
		}
		if out := do(t, s, rpc.ZoneApply, part("whole", 2, false)); out.Zone.Records != 3 {
			t.Errorf("got %+v", out)
		}
		wantZoneRefusal(t, s, st, part("whole", 2, false), fault.Conflict, lacks)
	})
}

func TestZoneLimits(t *testing.T) {
	withCorpZone(t, func(t *testing.T, s *server.Server, st *store.Store) {
		addresses := func(from, n int) (data []dnszone.Data) {
			for i := from; i < from+n; i++ {
				data = append(data, dnszone.Data{10, 0, byte(i >> 8), byte(i)})
			}
			return data
		}
		const a, each = dnszone.Type(1), 2500
		full := func(zone string) *rpc.ZoneApplyRequest {
			in := &rpc.ZoneApplyRequest{Zone: zone, Create: true}
			for i := range dnszone.MaxZoneRecords / each {
				set := dnszone.Set{Name: fmt.Sprintf("h%d.%s", i, zone), Type: a, Data: addresses(0, each)}
				in.Changes = append(in.Changes, dnszone.Change{Verb: dnszone.VerbSet, Set: set})
			}
			return in
		}
		do(t, s, rpc.ZoneApply, full("one.example."))
		wantZoneRefusal(t, s, st, zoneWrite(t, "", "set a.one.example TXT a"), fault.Invalid, "limit on records in one DNS zone is 100000")

		// A set that is too large ends the write at once, although a later change would delete it.
		grow := zoneWrite(t, "", "add h0.one.example A 10.0.0.1", "delete h0.one.example")
		grow.Changes[0].Set.Data = addresses(each, each)
		wantZoneRefusal(t, s, st, grow, fault.Invalid, "limit on the records of one name and type")

		do(t, s, rpc.ZoneApply, full("two.example."))
		wantZoneRefusal(t, s, st, zoneWrite(t, "", "set a.corp.example TXT a"), fault.Invalid, "limit on records in all DNS zones is 200000")

		large := &rpc.ZoneApplyRequest{Zone: corpZone, Upload: "u", More: true, Changes: make([]dnszone.Change, 3*dnszone.MaxZoneRecords)}
		wantZoneRefusal(t, s, st, large, fault.Invalid, "the limit on records in one DNS zone")
	})
}

// afterCall runs a function after each call.
type afterCall struct {
	rpc.Caller
	then func()
}

func (c afterCall) Call(ctx context.Context, method string, in, out any) error {
	defer c.then()
	return c.Caller.Call(ctx, method, in, out)
}

func TestFetchZone(t *testing.T) {
	withCorpZone(t, func(t *testing.T, s *server.Server, st *store.Store) {
		in := &rpc.ZoneApplyRequest{Zone: corpZone}
		text, _ := dnszone.Type(16).ParseInput(strings.Repeat("x", 50_000))
		for i := range 60 {
			set := dnszone.Set{Name: fmt.Sprintf("t%d.%s", i, corpZone), Type: 16, Data: []dnszone.Data{text}}
			in.Changes = append(in.Changes, dnszone.Change{Verb: dnszone.VerbSet, Set: set})
		}
		want, calls := do(t, s, rpc.ZoneApply, in).Zone, 0
		busy := afterCall{s, func() {
			calls++
			do(t, s, rpc.ZoneApply, zoneWrite(t, "", fmt.Sprintf("set n%d.corp.example A 10.0.0.1", calls)))
		}}
		var z *dnszone.Zone
		fetch := func(c rpc.Caller, opts rpc.ReadOptions) (*dnszone.Patch, rpc.ReadMeta) {
			p, meta, err := rpc.FetchZone(t.Context(), c, opts, corpZone, z)
			if err == nil {
				z, err = z.Apply(p)
			}
			if err != nil {
				t.Fatal(err)
			}
			return p, meta
		}
		if fetch(busy, rpc.ReadOptions{}); calls < 2 || z.Sum() != want.Sum {
			t.Errorf("%d calls gave %+v, want the version of the first call, %+v", calls, z.Info(), want)
		}
		p, meta := fetch(s, rpc.ReadOptions{})
		if len(p.Sets) != calls || z.Sum() != zoneSums(st)[0] {
			t.Errorf("%d writes gave a patch of %d sets", calls, len(p.Sets))
		}
		time.AfterFunc(time.Second, func() { _, _ = rpc.Call(t.Context(), s, rpc.ZoneApply, zoneWrite(t, "", "delete n1.corp.example")) })
		if p, _ = fetch(s, rpc.ReadOptions{MinIndex: meta.Index}); len(p.Sets) != 1 {
			t.Errorf("a blocking query gave %d sets", len(p.Sets))
		}
		if _, _, err := rpc.FetchZone(t.Context(), s, rpc.ReadOptions{}, "example.", nil); !errors.Is(err, fault.NotFound) {
			t.Errorf("missing zone: %v", err)
		}
		for _, bad := range []rpc.ZoneFetchRequest{{Zone: corpZone, Part: -1}, {Zone: corpZone, Part: 1 << 30}, {Zone: corpZone, Want: 2}} {
			if _, err := rpc.Call(t.Context(), s, rpc.ZoneFetch, &bad); !errors.Is(err, fault.Conflict) {
				t.Errorf("%+v: %v", bad, err)
			}
		}
	})
}

func TestNewZoneHidesRecords(t *testing.T) {
	withCorpZone(t, func(t *testing.T, s *server.Server, _ *store.Store) {
		do(t, s, rpc.ZoneApply, zoneWrite(t, corpZone, "set a.team.corp.example A 10.0.0.8"))
		for zone, want := range map[string]bool{"team.corp.example.": true, "other.corp.example.": false} {
			warnings := fmt.Sprint(do(t, s, rpc.ZoneApply, &rpc.ZoneApplyRequest{Zone: zone, Create: true}).Warnings)
			if strings.Contains(warnings, "such as a.team.corp.example A") != want {
				t.Errorf("%s: %s", zone, warnings)
			}
		}
	})
}

func TestDeniedZoneWithinAnother(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, st := openGuarded(t, func(*server.Deps) {})
		editZone(t, s, "corp.example")
		editZone(t, s, "sec.corp.example")
		policy, err := setPolicy(t, s, "", `dns_zone "corp.example" { policy = "write" } dns_zone "sec.corp.example" { policy = "deny" }`)
		if err != nil {
			t.Fatal(err)
		}
		token := &rpc.ACLTokenSetRequest{Set: acl.Token{Policies: []acl.Link{{ID: policy.Policy.ID}}}}
		token.Token = zonesRoot
		in := zoneWrite(t, corpZone, "set a.corp.example A 10.0.0.1", "set k.sec.corp.example A 10.0.0.2")
		in.Token = do(t, s, rpc.ACLTokenSet, token).Token.SecretID
		wantZoneRefusal(t, s, st, in, fault.Denied, "sec.corp.example")
		in.Changes = in.Changes[:1]
		do(t, s, rpc.ZoneApply, in)
	})
}
