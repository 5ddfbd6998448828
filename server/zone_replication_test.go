package server_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/model/capability"
	"consul.internal/model/dnszone"
	"consul.internal/rpc"
	"consul.internal/server"
	"consul.internal/server/backend"
	"consul.internal/server/replication"
	"consul.internal/store"
	"consul.internal/test/zones"
)

const zonesRoot = "11111111-2222-3333-4444-555555555555"

func editZone(t *testing.T, s rpc.Caller, name string, lines ...string) {
	t.Helper()
	in := &rpc.ZoneApplyRequest{Target: rpc.Target{Token: zonesRoot}, Zone: name + ".", Create: true}
	for _, line := range lines {
		in.Changes = append(in.Changes, zones.Change(t, line))
	}
	do(t, s, rpc.ZoneApply, in)
}

func zoneSums(st *store.Store) (sums []uint64) {
	_, all := st.State().Zones(nil)
	for _, z := range all {
		sums = append(sums, z.Sum())
	}
	return sums
}

// zoneLink leads to a datacenter that can be replaced, and notes what it says about zones.
type zoneLink struct {
	mu                  sync.Mutex
	to                  rpc.Caller // nil while the link is cut
	lists, listed, sets int
}

func (l *zoneLink) lead(to rpc.Caller) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.to = to
}

func (l *zoneLink) target() rpc.Caller {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.to
}

func (l *zoneLink) Call(ctx context.Context, method string, in, out any) (err error) {
	to := l.target()
	if to != nil {
		err = to.Call(ctx, method, in, out)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if to == nil || to != l.to {
		return fault.Newf(fault.Unavailable, "the link is cut")
	}
	switch out := out.(type) {
	case *rpc.ZoneListReply:
		l.lists, l.listed = l.lists+1, l.listed+len(out.Zones)
	case *rpc.ZoneFetchReply:
		for _, p := range out.Parts {
			l.sets += len(p.Sets)
		}
	}
	return err
}

// take returns the numbers of lists, of zones in them, and of fetched sets since the last call.
func (l *zoneLink) take() [3]int {
	l.mu.Lock()
	defer l.mu.Unlock()
	defer func() { l.lists, l.listed, l.sets = 0, 0, 0 }()
	return [3]int{l.lists, l.listed, l.sets}
}

func zoneStatus(s *server.Server) (status replication.ReplicationStatus) {
	for _, r := range s.Replicator.Replications() {
		if r.What == "DNS zones" {
			status = r
		}
	}
	return status
}

// TestSourceIsCopiedDespiteEqualSum gives a copy another source under the same fingerprint, as a restore of the primary can.
func TestSourceIsCopiedDespiteEqualSum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		primary, theirs := open(t, true, time.Second)
		copied, ours := secondary(t, primary)
		settings := &dnszone.Settings{Source: dnszone.Source{Primaries: []string{"127.0.0.9"}}}
		do(t, primary, rpc.ZoneApply, &rpc.ZoneApplyRequest{Zone: "a.example.", Create: true, Settings: settings})
		_, want := theirs.State().Zone(nil, "a.example.")
		lost := want.PatchFrom(nil)
		lost.Head.Settings.Source.Primaries = []string{"127.0.0.10:53"}
		if _, err := ours.PatchZone(t.Context(), lost); err != nil {
			t.Fatal(err)
		}
		background(t, copied.Replicator.Replicate)
		time.Sleep(5 * time.Second)
		if _, got := ours.State().Zone(nil, "a.example."); !got.Settings.Same(want.Settings) {
			t.Errorf("the copy has the source %v, want %v", got.Settings.Source, want.Settings.Source)
		}
	})
}

func TestZonesAreCopied(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		primary, theirs := open(t, true, time.Second)
		link := &zoneLink{to: primary}
		copied, ours := secondary(t, link)
		background(t, copied.Replicator.Replicate)
		same := func(after time.Duration, n int) {
			t.Helper()
			time.Sleep(after)
			if got, want := zoneSums(ours), zoneSums(theirs); len(got) != n || !slices.Equal(got, want) || !zoneStatus(copied).Current {
				t.Fatalf("the copies are %v, want %d: %v; %+v", got, n, want, zoneStatus(copied))
			}
		}
		time.Sleep(150 * time.Second)
		if got := link.take(); got != [3]int{} || zoneStatus(copied).What != "" {
			t.Errorf("without zones: %v, %+v", got, zoneStatus(copied))
		}
		editZone(t, copied, "a.example", zones.Hosts("a.example", 100)...)
		editZone(t, primary, "b.example")
		same(time.Second, 2)

		link.take()
		editZone(t, primary, "a.example", "set db.a.example A 10.0.0.1")
		same(time.Second, 2)
		time.Sleep(150 * time.Second)
		if got := link.take(); got != [3]int{3, 1, 1} {
			t.Errorf("one change and two idle minutes took %v lists, listed zones and sets", got)
		}
		do(t, copied, rpc.ZoneDelete, &rpc.ZoneDeleteRequest{Zone: "b.example."})
		same(time.Second, 1)

		link.lead(nil)
		do(t, primary, rpc.ZoneDelete, &rpc.ZoneDeleteRequest{Zone: "a.example."})
		editZone(t, primary, "a.example", "set other.a.example A 10.0.0.2")
		time.Sleep(5 * time.Minute)
		if c := zoneStatus(copied); c.Current || c.Lag(time.Now()) < 4*time.Minute {
			t.Errorf("cut off: %+v", c)
		}
		link.lead(primary)
		same(time.Minute, 1)

		empty, _ := open(t, true, time.Second)
		link.lead(empty)
		time.Sleep(5 * time.Minute)
		if len(zoneSums(ours)) != 1 || !copied.Replicator.ReplicationStopped() {
			t.Errorf("with an empty primary the copies are %v", zoneSums(ours))
		}
	})
}

// openGuarded opens dc1 under the default policy deny.
func openGuarded(t *testing.T, change func(*server.Deps)) (*server.Server, *store.Store) {
	s, st := openAs(t, true, time.Second, func(c *backend.Config, d *server.Deps) {
		c.ACL.Enabled, c.ACL.InitialManagement = true, zonesRoot
		change(d)
	})
	background(t, s.ACLs.BootstrapACL)
	time.Sleep(5 * time.Second)
	return s, st
}

func setPolicy(t *testing.T, s rpc.Caller, id, rules string) (*rpc.ACLPolicyReply, error) {
	in := &rpc.ACLPolicySetRequest{Set: acl.Policy{ID: id, Name: "p", Rules: rules}}
	in.Token = zonesRoot
	return rpc.Call(t.Context(), s, rpc.ACLPolicySet, in)
}

func TestHiddenZonesAreNotDeleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		primary, theirs := openGuarded(t, func(*server.Deps) {})
		var id string
		grant := func(zone string) {
			t.Helper()
			out, err := setPolicy(t, primary, id, fmt.Sprintf(`dns_zone %q { policy = "read" }`, zone))
			if err != nil {
				t.Fatal(err)
			}
			id = out.Policy.ID
			time.Sleep(2 * time.Minute)
		}
		grant("a.example")
		in := &rpc.ACLTokenSetRequest{Set: acl.Token{Policies: []acl.Link{{ID: id}}}}
		in.Token = zonesRoot
		secret := do(t, primary, rpc.ACLTokenSet, in).Token.SecretID
		copied, ours := openAs(t, true, time.Second, func(c *backend.Config, d *server.Deps) {
			c.Datacenter, c.PrimaryDatacenter, d.Remote = "dc2", "dc1", primary
			c.ACL.ReplicationToken = func() string { return secret }
		})
		background(t, copied.Replicator.Replicate)
		editZone(t, primary, "a.example")
		editZone(t, primary, "b.example")
		grant("")
		grant("a.example")
		if c := zoneStatus(copied); !slices.Equal(zoneSums(ours), zoneSums(theirs)) || !strings.Contains(c.Error, `needs dns_zone ""`) {
			t.Errorf("the copies are %v: %+v", zoneSums(ours), c)
		}

		filter, err := primary.NameFilter(t.Context(), secret)
		if err != nil || !filter.Zone("a.example.") || filter.Zone("b.example.") {
			t.Errorf("the filter is wrong: %v", err)
		}
		for _, verbatim := range []bool{false, true} {
			out := do(t, primary, rpc.ACLResolve, &rpc.ACLResolveRequest{Target: rpc.Target{Token: secret}, Verbatim: verbatim})
			if strings.Contains(out.Policies[0].Rules, "dns_zone") != verbatim {
				t.Errorf("verbatim=%v: %s", verbatim, out.Policies[0].Rules)
			}
		}
	})
}

func TestZonesWaitForAllDatacenters(t *testing.T) {
	for name, tt := range map[string]struct {
		remote  backend.RemoteServer
		refused bool
	}{
		"alive":                 {backend.RemoteServer{Level: 3}, true},
		"failed":                {backend.RemoteServer{Level: 3, Failed: true}, true},
		"saved":                 {backend.RemoteServer{LastLevel: 3, Failed: true}, true},
		"saved without a level": {backend.RemoteServer{Failed: true}, true},
		"upgraded and down":     {backend.RemoteServer{LastLevel: capability.Zones, Failed: true}, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				tt.remote.Name, tt.remote.Datacenter = "s.dc2", "dc2"
				s, _ := openGuarded(t, func(d *server.Deps) {
					d.Remote, d.Datacenters = new(zoneLink), threeDatacenters{}
					d.RemoteServers = func() []backend.RemoteServer { return []backend.RemoteServer{tt.remote} }
				})
				_, errRule := setPolicy(t, s, "", `dns_zone "" { policy = "read" }`)
				in := &rpc.ZoneApplyRequest{Target: rpc.Target{Token: zonesRoot}, Zone: "a.example.", Create: true}
				_, errZone := rpc.Call(t.Context(), s, rpc.ZoneApply, in)
				for _, err := range []error{errRule, errZone} {
					if (err != nil) != tt.refused || err != nil && !(errors.Is(err, fault.Conflict) && strings.Contains(err.Error(), "s.dc2")) {
						t.Error(err)
					}
				}
			})
		})
	}
}

func TestUncopiedRecordsAreSaved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir, toOne, toTwo := t.TempDir(), new(zoneLink), new(zoneLink)
		start := func(own, other string, link *zoneLink) (*server.Server, *store.Store) {
			return openAs(t, true, 5*time.Second, func(c *backend.Config, d *server.Deps) {
				c.Datacenter, c.PrimaryDatacenter, c.DataDir, d.Remote, d.Datacenters = own, "dc1", dir, link, threeDatacenters{}
				d.RemoteServers = func() []backend.RemoteServer {
					return []backend.RemoteServer{{ID: other, Name: "s." + other, Datacenter: other, Level: capability.Zones}}
				}
			})
		}
		one, first := start("dc1", "dc2", toTwo)
		two, second := start("dc2", "dc1", toOne)
		toOne.lead(one)
		toTwo.lead(two)
		runDuties(t, one.RunWithPrimary, one.Replicator.SpreadPromotions, two.RunWithPrimary, two.Replicator.SpreadPromotions)
		editZone(t, one, "a.example", "set kept.a.example A 10.0.0.1", "set old.a.example A 10.0.0.2")
		editZone(t, one, "gone.example")
		editZone(t, one, "theirs.example")
		time.Sleep(5 * time.Second)

		toOne.lead(nil)
		toTwo.lead(nil)
		editZone(t, one, "a.example", "delete old.a.example", "set@dc2 new.a.example A 10.0.0.3")
		editZone(t, one, "new.example", "set new.example TXT text")
		do(t, one, rpc.ZoneDelete, &rpc.ZoneDeleteRequest{Zone: "gone.example."})
		time.Sleep(time.Minute)
		out := do(t, two, rpc.Promote, &rpc.PromoteRequest{})
		if c := out.Copies[len(out.Copies)-2]; c.What != "DNS zones" || c.Count != 3 || c.Age < time.Minute {
			t.Errorf("the copies are %+v", out.Copies)
		}
		editZone(t, two, "theirs.example", "set theirs.example A 10.0.0.4")
		editZone(t, two, "a.example", "set kept.a.example A 10.0.0.5", "set theirs.a.example A 10.0.0.6") // not to be undone
		toOne.lead(one)
		toTwo.lead(two)
		time.Sleep(10 * time.Minute)
		if got := zoneSums(first); len(got) != 3 || !slices.Equal(got, zoneSums(second)) {
			t.Errorf("the former primary has %v, the new one %v", got, zoneSums(second))
		}
		files, _ := filepath.Glob(filepath.Join(dir, "uncopied-*"))
		if len(files) != 1 {
			t.Fatal(files)
		}
		var saved struct {
			Changes []struct {
				Kind, ID, Change string
				Object           struct{ Changes []map[string]any }
			}
		}
		text, _ := os.ReadFile(files[0])
		want := fmt.Sprintf(`[{dns-zone a.example changed {[map[Name:old.a.example. Type:A Verb:delete] `+
			`map[Data:[10.0.0.3] Datacenter:dc2 Name:new.a.example. TTL:%d Type:A Verb:set]]}} {dns-zone gone.example deleted {[]}} `+
			`{dns-zone new.example created {[map[Data:["text"] Name:new.example. TTL:%[1]d Type:TXT Verb:set]]}}]`, dnszone.DefaultTTL)
		if err := json.Unmarshal(text, &saved); err != nil || fmt.Sprint(saved.Changes) != want {
			t.Errorf("saved %v, %v", saved.Changes, err)
		}

		editZone(t, two, "a.example", "set last.a.example A 10.0.0.5") // a handover copies it
		out = do(t, one, rpc.Promote, &rpc.PromoteRequest{})
		if _, z := first.State().Zone(nil, "a.example."); !out.Handover || z.At("last.a.example.") == nil {
			t.Errorf("after %+v the last record is missing", out)
		}
		time.Sleep(time.Minute) // the raised serials are copied back
		if !slices.Equal(zoneSums(first), zoneSums(second)) {
			t.Errorf("the zones are %v and %v", zoneSums(first), zoneSums(second))
		}
	})
}
