package view_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"

	"consul.internal/model/changefeed"
	"consul.internal/model/dnszone"
	"consul.internal/test/zones"
	"consul.internal/view"
	"consul.internal/view/saved"
)

func withZones(c *view.MirrorConfig, _ *view.MirrorDeps) { c.Zones = true }

func hostZone(t *testing.T, name string, n int) *dnszone.Zone {
	return zones.New(t, name, dnszone.Settings{}, zones.Hosts(name, n)...)
}

// wantZone checks that a mirror lists a zone and has that version of it.
func wantZone(t *testing.T, when string, m *view.Mirror, z *dnszone.Zone, stale bool) {
	t.Helper()
	synctest.Wait()
	_, listed := m.Zones(t.Context()).Closest(z.Name)
	d, st, err := m.Document(t.Context(), "", view.ZoneSubject(z.Name))
	if !listed || d == nil || d.Zone.Sum() != z.Sum() || st.Stale != stale {
		t.Fatalf("%s: listed %t, got %+v, %+v, %v; want the sum %d", when, listed, d, st, err, z.Sum())
	}
}

// countSets counts the sets that the network carries, and the most in one event.
func countSets(net *network) (all, most *atomic.Int64) {
	all, most = new(atomic.Int64), new(atomic.Int64)
	net.edit = func(e *view.Event) bool {
		for _, c := range e.Changes {
			if c.Patch != nil {
				all.Add(int64(len(c.Patch.Sets)))
				most.Store(max(most.Load(), int64(len(e.Changes)*len(c.Patch.Sets))))
			}
		}
		return true
	}
	return all, most
}

func TestZoneComesOnce(t *testing.T) {
	bubble(t, func(t *testing.T) {
		const n = 12000
		s, z := newServer(), hostZone(t, "corp.example", n)
		s.apply(5, zones.Feed(z)...)
		net := newNetwork(s)
		sent, most := countSets(net)
		m := newMirror(t, net, withZones)
		step := func(when string, sets int64) {
			t.Helper()
			wantZone(t, when, m, z, false)
			if got := sent.Swap(0); got != sets || most.Load() > n/2 {
				t.Errorf("%s: %d sets were sent, up to %d at once; want %d", when, got, most.Load(), sets)
			}
		}
		step("at first", n+2)
		z = zones.Edit(t, z, "delete h1.corp.example")
		s.apply(6, zones.Feed(z)...)
		step("after a change", 1)
		net.isolate(true)
		z = zones.Edit(t, zones.Edit(t, z, "delete h2.corp.example"), "delete h3.corp.example")
		s.apply(7, zones.Feed(z)...)
		net.isolate(false)
		time.Sleep(5 * time.Second)
		step("after an outage", 2)
		time.Sleep(time.Hour)
		step("after an hour without queries", 0)
		z = hostZone(t, "corp.example", 3)
		s.restore(3, zones.Feed(z)...)
		step("after a restore", 5)
	})
}

func TestZoneSurvivesRestarts(t *testing.T) {
	bubble(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "names")
		s, large, small := newServer(), hostZone(t, "corp.example", 3000), hostZone(t, "small.example", 3)
		s.apply(5, zones.Feed(large, small)...)
		net := newNetwork(s)
		start := func() (*view.Mirror, func()) {
			disk := newSaved(t, path)
			m := newMirror(t, net, withZones, asClient(nil), func(_ *view.MirrorConfig, d *view.MirrorDeps) { d.Saved = disk })
			return m, func() { m.Close(); disk.Close() }
		}
		size := func() int64 {
			time.Sleep(time.Second)
			info, err := os.Stat(path)
			if err != nil {
				t.Fatal(err)
			}
			return info.Size()
		}
		for round := range uint64(3) {
			net.isolate(false)
			m, stop := start()
			wantZone(t, "connected", m, large, false)
			before := size()
			for i := range uint64(3) {
				large = zones.Edit(t, large, fmt.Sprintf("delete h%d.corp.example", 3*round+i))
				s.apply(6+3*round+i, zones.Feed(large, small)...)
				time.Sleep(time.Duration(i) * time.Second)
			}
			if grown := size() - before; grown <= 0 || grown > 2000 {
				t.Errorf("three changes have added %d bytes to a file of %d", grown, before)
			}
			stop()
			net.isolate(true)
			m, stop = start()
			wantZone(t, "restarted", m, large, true)
			wantZone(t, "restarted, and never asked for", m, small, true)
			stop()
		}
		net.isolate(false)
		m, _ := start()
		s.apply(20, append(zones.Feed(small), changefeed.Change{Op: changefeed.DocumentGone, Document: &changefeed.Document{Zone: large}})...)
		time.Sleep(time.Second)
		if list := m.Zones(t.Context()); len(list.Zones) != 1 || m.Stats().Names != 1 {
			t.Errorf("after a deletion: %+v, %+v", list, m.Stats())
		}
	})
}

func TestZoneRights(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var readable atomic.Value
		readable.Store("a.example.")
		s := newServer()
		s.feed = view.NewFeed(view.DefaultFeedConfig(), view.FeedDeps{
			Origin: func() (string, uint64) { return "c", 1 }, LeaderAge: func() time.Duration { return 0 },
			FilterFor: func(context.Context, string) (view.Filter, error) {
				name := readable.Load().(string)
				return view.Filter{Rules: name, Zone: func(zone string) bool { return zone == name }}, nil
			},
		}, s.dir)
		a, b := hostZone(t, "a.example", 1), hostZone(t, "b.example", 1)
		s.apply(5, zones.Feed(a, b)...)
		m := newMirror(t, newNetwork(s), withZones)
		for _, z := range [][2]*dnszone.Zone{{a, b}, {b, a}, {a, b}} {
			readable.Store(z[0].Name)
			s.feed.Reauthorize(t.Context())
			wantZone(t, "readable", m, z[0], false)
			if d, _, _ := m.Document(t.Context(), "", view.ZoneSubject(z[1].Name)); d != nil || len(m.Zones(t.Context()).Zones) != 1 {
				t.Errorf("%s is not hidden", z[1].Name)
			}
		}
	})
}

// TestZonesStayListedWithoutToken checks that the names of a zone fail, instead of going to the recursors, while the token is refused.
func TestZonesStayListedWithoutToken(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r, z := &rights{names: map[string]string{"dns": "all"}}, hostZone(t, "corp.example", 1)
		feed, path := filteredFeed(r), filepath.Join(t.TempDir(), "names")
		feed.Apply(changefeed.Batch{Index: 6, Changes: zones.Feed(z)})
		start := func(secret string) (*view.Mirror, func()) {
			cfg := saved.DefaultConfig(path)
			cfg.Owner = secret
			disk, err := saved.New(cfg, zap.NewNop())
			if err != nil || disk.Open(t.Context()) != nil {
				t.Fatal("could not open ", path)
			}
			t.Cleanup(func() { disk.Close() })
			m := newMirror(t, newNetwork(&server{feed: feed}), withZones,
				func(c *view.MirrorConfig, d *view.MirrorDeps) { c.Secret, d.Saved = secret, disk })
			return m, func() { m.Close(); disk.Close() }
		}
		refused := func(when string, m *view.Mirror) {
			for range 30 {
				time.Sleep(time.Second)
				_, listed := m.Zones(t.Context()).Closest(z.Name)
				if _, _, err := m.Document(t.Context(), "", view.ZoneSubject(z.Name)); !listed || !view.Refused(err) {
					t.Fatalf("%s: listed %t, %v", when, listed, err)
				}
			}
		}
		m, stop := start("dns")
		wantZone(t, "at first", m, z, false)
		m.SetSecret("unknown")
		refused("with another token", m)
		m.SetSecret("dns")
		wantZone(t, "with the first token", m, z, false)
		r.rule("dns", "")
		feed.Reauthorize(t.Context())
		refused("after its deletion", m)
		stop()
		m, stop = start("unknown")
		refused("after a restart with another token", m)
		stop()
		m, _ = start("dns")
		refused("after a restart", m)
		r.rule("dns", "all")
		wantZone(t, "when it is back", m, z, false)
	})
}
