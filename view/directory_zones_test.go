package view_test

import (
	"path/filepath"
	"testing"

	"consul.internal/model/changefeed"
	"consul.internal/model/dnszone"
	"consul.internal/test/zones"
	"consul.internal/view"
)

// TestServerKeepsZonesWithoutLog restarts a server with less and less of its log, and checks which zones it keeps from the recursors.
func TestServerKeepsZonesWithoutLog(t *testing.T) {
	bubble(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "names")
		one, two := hostZone(t, "one.example", 1), hostZone(t, "two.example", 1)
		var dir *view.Directory
		var notified bool
		stop := func() error { return nil }
		restart := func() {
			if err := stop(); err != nil {
				t.Fatal(err)
			}
			disk := newSaved(t, path)
			dir, stop = view.NewDirectory(), disk.Close
			dir.SaveZones(disk, "dc1")
			dir.OnChange(func(s view.Subject) { notified = notified || s == view.ZonesSubject() })
		}
		apply := func(index uint64, all ...*dnszone.Zone) {
			dir.Apply(changefeed.Batch{Index: index, Reset: true, Changes: zones.Feed(all...)})
		}
		want := func(when string, hasOne, hasTwo bool) {
			t.Helper()
			list := view.NewLocal("dc1", dir).Zones(t.Context())
			_, gotOne := list.Closest(one.Name)
			_, gotTwo := list.Closest(two.Name)
			if gotOne != hasOne || gotTwo != hasTwo {
				t.Fatalf("%s: the list is %+v; want the first zone: %t, the second: %t", when, list, hasOne, hasTwo)
			}
		}
		restart()
		apply(10, one, two)
		dir.SetReady()

		restart()
		want("without a log", true, true)
		apply(5, one)
		want("with an older snapshot", true, true)

		restart()
		want("after a restart during the repair", true, true)
		apply(11, two)
		want("with a log that is newer than the saved list", false, true)

		restart()
		want("after a deletion", false, true)
		notified = false
		dir.SetReady()
		want("in a new cluster", false, false)
		if !notified {
			t.Error("the listeners have not learned that the saved list is no longer in use")
		}

		restart()
		want("after a restart in the new cluster", false, false)
	})
}
