package history

import (
	"fmt"
	"runtime"
	"slices"
	"testing"
	"time"
)

// story changes the names of one scope under a clock of its own.
type story struct {
	*Log
	t     *testing.T
	now   time.Time
	zone  string
	left  int
	entry uint64
}

func newStory(t *testing.T, zone string, names int) *story {
	s := &story{t: t, now: time.Unix(6000, 0), zone: zone, left: names}
	s.Log = New(func() time.Time { return s.now })
	return s
}

func numbered(from, to int) (names []string) {
	for i := from; i < to; i++ {
		names = append(names, fmt.Sprint("name-", i))
	}
	return names
}

func (s *story) write(added, removed []string) {
	s.entry, s.left = s.entry+1, s.left+len(added)-len(removed)
	s.Removals().Record(NameChange{Zone: s.zone, Added: added, Removed: removed, Left: s.left, Entry: s.entry, Committed: s.entry})
}

func (s *story) remove(from, to int) {
	for _, name := range numbered(from, to) {
		s.write(nil, []string{name})
	}
}

func (s *story) wait(d time.Duration) { s.now = s.now.Add(d) }

func (s *story) mass() []MassRemoval { return s.Removals().Mass(func(string) bool { return true }) }

// want checks how many names each report lacks.
func (s *story) want(missing ...int) {
	s.t.Helper()
	var got []int
	sum := 0
	for _, m := range s.mass() {
		got, sum = append(got, m.Missing), sum+m.Missing
	}
	if services, records := s.Removals().Missing(); !slices.Equal(got, missing) || services+records != sum {
		s.t.Errorf("the reports lack %v names, and Missing is %d and %d; want %v", got, services, records, missing)
	}
}

func TestThresholds(t *testing.T) {
	for _, c := range []struct {
		zone         string
		names, least int
	}{
		{"", 10, 10}, {"", 30, 10}, {"", 31, 11}, {"", 297, 99}, {"", 5000, 100},
		{"z.", 10, 10}, {"z.", 31, 11}, {"z.", 5000, 1667}, {"z.", 200_000, 66_667},
	} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			s := newStory(t, c.zone, c.names)
			s.remove(1, c.least)
			s.want()
			s.remove(0, 1)
			s.want(c.least)
		})
	}
}

func TestRemovalWindow(t *testing.T) {
	for pause, want := range map[time.Duration][]int{RemovalWindow: {10}, RemovalWindow + time.Second: nil} {
		s := newStory(t, "", 20)
		s.remove(0, 1)
		s.wait(pause)
		s.remove(1, 10)
		s.want(want...)
	}
}

func TestRollingDeploymentIsQuiet(t *testing.T) {
	s := newStory(t, "", 20)
	for i := range 200 {
		s.remove(i%20, i%20+1)
		s.want()
		s.write(numbered(i%20, i%20+1), nil)
	}
	if r := s.Removals().Find("", "name-3"); r != nil {
		t.Errorf("Find returns %+v for a name that has returned", r)
	}
}

func TestReportEnds(t *testing.T) {
	begin := func(t *testing.T) *story {
		s := newStory(t, "z.", 60)
		s.remove(0, 40)
		s.want(40)
		return s
	}
	t.Run("most names return", func(t *testing.T) {
		s := begin(t)
		s.write(numbered(0, 20), nil)
		s.want(20)
		s.write(numbered(20, 21), nil)
		s.want()
		s.remove(40, 41) // the 19 that are left count no longer
		s.want()
		s.remove(0, 21)
		s.want(22)
	})
	t.Run("a repair removes what the fault has added", func(t *testing.T) {
		s := begin(t)
		s.write(numbered(100, 200), nil)
		s.write(numbered(0, 40), numbered(100, 200))
		s.want()
	})
	t.Run("an hour passes", func(t *testing.T) {
		s := begin(t)
		s.wait(30 * time.Minute)
		s.remove(40, 41)
		s.want(40)
		s.remove(41, 50)
		s.wait(30*time.Minute - time.Second)
		s.want(40, 10)
		before := s.Removals().Find("z.", "name-0")
		s.wait(time.Second)
		s.want(10)
		if after := s.Removals().Find("z.", "name-0"); before == nil || after != nil {
			t.Errorf("Find returns %+v just before the hour, and %+v after it", before, after)
		}
	})
	t.Run("the zone is deleted", func(t *testing.T) {
		s := begin(t)
		s.Removals().Record(NameChange{Zone: "z.", Dropped: true})
		s.want()
	})
	t.Run("the state is emptied", func(t *testing.T) {
		s := begin(t)
		s.Removals().Reset()
		s.want()
	})
}

func TestRemovers(t *testing.T) {
	s := newStory(t, "", 20)
	job, sync := Author{Via: ViaToken, Accessor: "job"}, Author{Via: ViaToken, Accessor: "sync"}
	s.remove(0, 1)
	s.wait(time.Second)
	s.write(nil, numbered(1, 13))
	s.Attribute(1, job) // after a later entry
	s.Attribute(2, sync)
	m := s.Removals().Mass(func(name string) bool { return name == "name-5" })[0]
	want := []Remover{{sync, 12, s.now}, {job, 1, s.now.Add(-time.Second)}}
	if !slices.Equal(m.Authors, want) || m.Entry != 1 || !slices.Equal(m.Names, []string{"name-5"}) {
		t.Errorf("Mass returns %+v; want entry 1, name-5 and %+v", m, want)
	}
}

// TestMillionDeregistrations checks the limits that docs/reference/diagnostics.md states.
func TestMillionDeregistrations(t *testing.T) {
	const million = 1_000_000
	heap := func() int {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int(m.HeapAlloc)
	}
	s := newStory(t, "z.", 20)
	s.remove(0, 20)
	s.zone, s.left = "", million
	before := heap()
	for i := range million {
		s.remove(i, i+1)
		s.Attribute(s.entry, Author{Via: ViaToken, Accessor: "sync"})
	}
	if grown := heap() - before; grown > serviceBytes {
		t.Errorf("the heap has grown by %d bytes, want at most %d", grown, serviceBytes)
	}
	s.want(20, million)
	if s.Removals().Find("", "name-975000") == nil {
		t.Error("Find has forgotten one of the last 25,000 services")
	}
}
