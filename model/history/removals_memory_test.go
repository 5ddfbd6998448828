package history

import (
	"fmt"
	"runtime"
	"strings"
	"testing"
)

// TestMemoryOfRemovedZoneNames checks the limits that docs/reference/diagnostics.md states. Each case fills the memory several times.
func TestMemoryOfRemovedZoneNames(t *testing.T) {
	const removals = 250_000
	heap := func() int {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int(m.HeapAlloc)
	}
	for name, c := range map[string]struct {
		zones, remembered int
		prefix            string
	}{
		"one zone":   {1, 70_000, "host-"},
		"many zones": {1000, 70_000, "host-"},
		"long names": {1, 40_000, strings.Repeat("label.", 37)},
	} {
		s := newStory(t, "", 0)
		nameOf := func(i int) (zone, name string) {
			zone = fmt.Sprintf("zone%d.example.", i%c.zones)
			return zone, fmt.Sprintf("%s%d.%s", c.prefix, i, zone)
		}
		before, peak := heap(), 0
		for i := range removals {
			// Each log entry is decoded into strings of its own.
			by := Author{Via: Via(strings.Clone("token")), Accessor: fmt.Sprintf("%036d", 1), Name: strings.Clone("zone sync")}
			zone, name := nameOf(i)
			s.Removals().Record(NameChange{
				Zone: zone, Removed: []string{name}, Entry: uint64(i), Committed: uint64(i), Stamp: &Stamp{Time: s.now.UnixMilli(), Author: by},
			})
			if (i+1)%(removals/5) == 0 {
				peak = max(peak, heap()-before)
			}
		}
		t.Logf("%s: %d names take %.1f MiB", name, len(s.Removals().records.list), float64(peak)/(1<<20))
		if peak > recordBytes {
			t.Errorf("%s: the heap has grown by %d bytes, want at most %d", name, peak, recordBytes)
		}
		if s.Removals().Find(nameOf(removals-c.remembered)) == nil {
			t.Errorf("%s: Find has forgotten one of the last %d names", name, c.remembered)
		}
		if _, missing := s.Removals().Missing(); missing != removals {
			t.Errorf("%s: the reports count %d names, want %d", name, missing, removals)
		}
	}
}
