package zoneops_test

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
	"consul.internal/test/servertest"
)

// withCorpZone runs a test in fake time, on a server without ACLs that has the zone corp.example and the service web.
func withCorpZone(t *testing.T, test func(t *testing.T, s *server.Server, st *store.Store)) {
	synctest.Test(t, func(t *testing.T) {
		s, st := servertest.OpenAs(t, true, time.Second, func(c *backend.Config, _ *server.Deps) { c.AltDomain = "alt.example" })
		servertest.Do(t, s, rpc.CatalogRegister, servertest.Register("web", 80))
		servertest.Do(t, s, rpc.ZoneApply, &rpc.ZoneApplyRequest{Zone: servertest.CorpZone, Create: true})
		test(t, s, st)
	})
}

// wantZoneRefusal checks that a write fails with a kind and a text, and changes nothing.
func wantZoneRefusal(t *testing.T, s rpc.Caller, st *store.Store, in *rpc.ZoneApplyRequest, kind fault.Kind, text string) {
	t.Helper()
	before := servertest.ZoneSums(st)
	_, err := rpc.Call(t.Context(), s, rpc.ZoneApply, in)
	if !errors.Is(err, kind) || !strings.Contains(err.Error(), text) || !slices.Equal(before, servertest.ZoneSums(st)) {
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
			wantZoneRefusal(t, s, st, servertest.ZoneWrite(t, "", strings.Split(lines, "|")...), fault.Invalid, text)
		}
		for zone, text := range map[string]string{
			".": "the root", "service.consul.": reserved, "dc1.consul.": reserved, "a.alt.example.": "alt_domain", "": "names no DNS zone",
		} {
			wantZoneRefusal(t, s, st, &rpc.ZoneApplyRequest{Zone: zone, Create: true}, fault.Invalid, text)
		}
		wantZoneRefusal(t, s, st, servertest.ZoneWrite(t, "", "set a.example A 10.0.0.1"), fault.NotFound, "a.example is in no DNS zone")
		wantZoneRefusal(t, s, st, servertest.ZoneWrite(t, "example.", "set a.example A 10.0.0.1"), fault.NotFound, "example does not exist")

		if servertest.Do(t, s, rpc.ZoneApply, servertest.ZoneWrite(t, "", "delete git.consul")).Changed || len(servertest.ZoneSums(st)) != 1 {
			t.Error("a deletion has created the zone of the domain")
		}
		if out := servertest.Do(t, s, rpc.ZoneApply, servertest.ZoneWrite(t, "", "set git.consul A 10.0.0.1")); out.Zone.Name != "consul." {
			t.Errorf("written to %+v", out.Zone)
		}
	})
}

func TestZoneWarnings(t *testing.T) {
	withCorpZone(t, func(t *testing.T, s *server.Server, _ *store.Store) {
		servertest.Do(t, s, rpc.ZoneApply, &rpc.ZoneApplyRequest{Zone: "lab.corp.example.", Create: true})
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
			got := servertest.Do(t, s, rpc.ZoneApply, servertest.ZoneWrite(t, servertest.CorpZone, c[0])).Warnings
			if (len(got) == 0) != (c[1] == "") || !strings.Contains(fmt.Sprint(got), c[1]) {
				t.Errorf("%s: got %q, want %q", c[0], got, c[1])
			}
		}
	})
}

func TestZoneCheckAndSet(t *testing.T) {
	withCorpZone(t, func(t *testing.T, s *server.Server, st *store.Store) {
		in := servertest.ZoneWrite(t, servertest.CorpZone, "add a.corp.example A 10.0.0.1")
		in.Changes[0].CAS = new(uint64)
		index := servertest.Do(t, s, rpc.ZoneApply, in).Zone.ModifyIndex
		wantZoneRefusal(t, s, st, in, fault.Conflict, "a.corp.example A has the index")

		other := servertest.ZoneWrite(t, servertest.CorpZone, "set b.corp.example A 10.0.0.2")
		other.CAS = &index
		servertest.Do(t, s, rpc.ZoneApply, other)
		wantZoneRefusal(t, s, st, other, fault.Conflict, "DNS zone corp.example has the index")
		wantZoneRefusal(t, s, st, &rpc.ZoneApplyRequest{Zone: servertest.CorpZone, Create: true, CAS: new(uint64)}, fault.Conflict, "instead of 0")
		if _, err := rpc.Call(t.Context(), s, rpc.ZoneDelete, &rpc.ZoneDeleteRequest{Zone: servertest.CorpZone, CAS: &index}); !errors.Is(err, fault.Conflict) {
			t.Errorf("deletion: %v", err)
		}

		in = servertest.ZoneWrite(t, servertest.CorpZone, "delete a.corp.example A")
		in.Changes[0].CAS = &index // a write to another name leaves the index of this one
		if out := servertest.Do(t, s, rpc.ZoneApply, in); !out.Changed || out.Zone.Records != 1 {
			t.Errorf("got %+v", out)
		}
	})
}

func TestZoneUploads(t *testing.T) {
	withCorpZone(t, func(t *testing.T, s *server.Server, st *store.Store) {
		part := func(id string, n int, more bool) *rpc.ZoneApplyRequest {
			in := servertest.ZoneWrite(t, servertest.CorpZone, fmt.Sprintf("set %s%d.corp.example A 10.0.0.1", id, n))
			in.Upload, in.Part, in.More = id, n, more
			return in
		}
		const lacks = "lacks the earlier parts"
		before := servertest.ZoneSums(st)
		for _, id := range []string{"evicted", "skips", "late", "whole", "fifth"} {
			servertest.Do(t, s, rpc.ZoneApply, part(id, 0, true))
			time.Sleep(time.Second)
		}
		wantZoneRefusal(t, s, st, part("evicted", 1, false), fault.Conflict, lacks)
		wantZoneRefusal(t, s, st, part("skips", 2, false), fault.Conflict, lacks)
		time.Sleep(40 * time.Second)
		servertest.Do(t, s, rpc.ZoneApply, part("whole", 1, true))
		time.Sleep(40 * time.Second)
		wantZoneRefusal(t, s, st, part("late", 1, false), fault.Conflict, lacks)
		if !slices.Equal(before, servertest.ZoneSums(st)) {
			t.Error("a part has taken effect before the last one")
		}
		if out := servertest.Do(t, s, rpc.ZoneApply, part("whole", 2, false)); out.Zone.Records != 3 {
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
		servertest.Do(t, s, rpc.ZoneApply, full("one.example."))
		wantZoneRefusal(t, s, st, servertest.ZoneWrite(t, "", "set a.one.example TXT a"), fault.Invalid, "limit on records in one DNS zone is 100000")

		// A set that is too large ends the write at once, although a later change would delete it.
		grow := servertest.ZoneWrite(t, "", "add h0.one.example A 10.0.0.1", "delete h0.one.example")
		grow.Changes[0].Set.Data = addresses(each, each)
		wantZoneRefusal(t, s, st, grow, fault.Invalid, "limit on the records of one name and type")

		servertest.Do(t, s, rpc.ZoneApply, full("two.example."))
		wantZoneRefusal(t, s, st, servertest.ZoneWrite(t, "", "set a.corp.example TXT a"), fault.Invalid, "limit on records in all DNS zones is 200000")

		large := &rpc.ZoneApplyRequest{Zone: servertest.CorpZone, Upload: "u", More: true, Changes: make([]dnszone.Change, 3*dnszone.MaxZoneRecords)}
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
		in := &rpc.ZoneApplyRequest{Zone: servertest.CorpZone}
		text, _ := dnszone.Type(16).ParseInput(strings.Repeat("x", 50_000))
		for i := range 60 {
			set := dnszone.Set{Name: fmt.Sprintf("t%d.%s", i, servertest.CorpZone), Type: 16, Data: []dnszone.Data{text}}
			in.Changes = append(in.Changes, dnszone.Change{Verb: dnszone.VerbSet, Set: set})
		}
		want, calls := servertest.Do(t, s, rpc.ZoneApply, in).Zone, 0
		busy := afterCall{s, func() {
			calls++
			servertest.Do(t, s, rpc.ZoneApply, servertest.ZoneWrite(t, "", fmt.Sprintf("set n%d.corp.example A 10.0.0.1", calls)))
		}}
		var z *dnszone.Zone
		fetch := func(c rpc.Caller, opts rpc.ReadOptions) (*dnszone.Patch, rpc.ReadMeta) {
			p, meta, err := rpc.FetchZone(t.Context(), c, opts, servertest.CorpZone, z)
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
		if len(p.Sets) != calls || z.Sum() != servertest.ZoneSums(st)[0] {
			t.Errorf("%d writes gave a patch of %d sets", calls, len(p.Sets))
		}
		time.AfterFunc(time.Second, func() {
			_, _ = rpc.Call(t.Context(), s, rpc.ZoneApply, servertest.ZoneWrite(t, "", "delete n1.corp.example"))
		})
		if p, _ = fetch(s, rpc.ReadOptions{MinIndex: meta.Index}); len(p.Sets) != 1 {
			t.Errorf("a blocking query gave %d sets", len(p.Sets))
		}
		if _, _, err := rpc.FetchZone(t.Context(), s, rpc.ReadOptions{}, "example.", nil); !errors.Is(err, fault.NotFound) {
			t.Errorf("missing zone: %v", err)
		}
		for _, bad := range []rpc.ZoneFetchRequest{
			{Zone: servertest.CorpZone, Part: -1}, {Zone: servertest.CorpZone, Part: 1 << 30}, {Zone: servertest.CorpZone, Want: 2},
		} {
			if _, err := rpc.Call(t.Context(), s, rpc.ZoneFetch, &bad); !errors.Is(err, fault.Conflict) {
				t.Errorf("ZoneFetch(%+v) = %v, want a conflict", bad, err)
			}
		}
	})
}

func TestNewZoneHidesRecords(t *testing.T) {
	withCorpZone(t, func(t *testing.T, s *server.Server, _ *store.Store) {
		servertest.Do(t, s, rpc.ZoneApply, servertest.ZoneWrite(t, servertest.CorpZone, "set a.team.corp.example A 10.0.0.8"))
		for zone, want := range map[string]bool{"team.corp.example.": true, "other.corp.example.": false} {
			warnings := fmt.Sprint(servertest.Do(t, s, rpc.ZoneApply, &rpc.ZoneApplyRequest{Zone: zone, Create: true}).Warnings)
			if strings.Contains(warnings, "such as a.team.corp.example A") != want {
				t.Errorf("creating %s warned %s, want a warning about a.team.corp.example: %t", zone, warnings, want)
			}
		}
	})
}

func TestDeniedZoneWithinAnother(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, st := servertest.OpenGuarded(t, func(*server.Deps) {})
		servertest.EditZone(t, s, "corp.example")
		servertest.EditZone(t, s, "sec.corp.example")
		policy, err := servertest.SetPolicy(t, s, "", `dns_zone "corp.example" { policy = "write" } dns_zone "sec.corp.example" { policy = "deny" }`)
		if err != nil {
			t.Fatal(err)
		}
		token := &rpc.ACLTokenSetRequest{Set: acl.Token{Policies: []acl.Link{{ID: policy.Policy.ID}}}}
		token.Token = servertest.ZonesRoot
		in := servertest.ZoneWrite(t, servertest.CorpZone, "set a.corp.example A 10.0.0.1", "set k.sec.corp.example A 10.0.0.2")
		in.Token = servertest.Do(t, s, rpc.ACLTokenSet, token).Token.SecretID
		wantZoneRefusal(t, s, st, in, fault.Denied, "sec.corp.example")
		in.Changes = in.Changes[:1]
		servertest.Do(t, s, rpc.ZoneApply, in)
	})
}
