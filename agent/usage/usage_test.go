package usage

import (
	"bytes"
	"errors"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/model/inquiry"
	"consul.internal/model/lookups"
	"consul.internal/test/harness"
	"go.uber.org/zap"
)

func hit(n int) lookups.Hit { return lookups.Hit{Key: lookups.Key(n + 1), Presence: lookups.Found} }

func read(table *Table) *lookups.Answer {
	return table.Read(&lookups.Question{Keys: []lookups.Key{hit(0).Key}, Within: 3600})
}

func expect(t *testing.T, when string, table *Table, rows int, doubt inquiry.Cause) {
	t.Helper()
	if a := read(table); len(a.Rows) != rows || a.Doubt != doubt {
		t.Errorf("%s: Read() = %+v, want %d rows and the doubt %q", when, a, rows, doubt)
	}
}

func open(t *testing.T, dir string, mode lookups.Mode) (*Table, *File) {
	table := NewTable(mode)
	f := NewFile(FileConfig{Path: filepath.Join(dir, "lookups"), Witness: filepath.Join(dir, "witness")}, table, zap.NewNop())
	f.Open(t.Context())
	synctest.Wait()
	return table, f
}

func TestRestart(t *testing.T) {
	for name, c := range map[string]struct {
		file  string // is overwritten between the runs
		rows  int
		doubt inquiry.Cause
	}{
		"ordinary": {"other", 1, ""}, "earlier release": {"witness", 1, lookups.Interrupted},
		"damaged seal": {"lookups" + sealSuffix, 1, lookups.Interrupted}, "damaged table": {"lookups", 0, lookups.Short},
	} {
		synctest.Test(t, func(t *testing.T) {
			dir := t.TempDir()
			table, f := open(t, dir, lookups.Agents)
			time.Sleep(2 * time.Hour)
			table.Note(lookups.ByDNS, netip.IPv6Loopback(), hit(0))
			harness.Must(t, errors.Join(f.Close(), os.WriteFile(filepath.Join(dir, c.file), []byte("changed"), 0o600)))
			table, f = open(t, dir, lookups.Agents)
			defer f.Close()
			expect(t, name, table, c.rows, c.doubt)
		})
	}
}

func TestFailedSaveIsReportedAtTheNextStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := filepath.Join(t.TempDir(), "data")
		harness.Must(t, os.Mkdir(dir, 0o700))
		table, f := open(t, dir, lookups.Agents)
		time.Sleep(2*time.Hour + time.Second)
		harness.Must(t, errors.Join(os.Rename(dir, dir+".away"), os.WriteFile(dir, nil, 0o600)))
		table.Note(lookups.ByDNS, netip.IPv6Loopback(), hit(0))
		time.Sleep(2 * saveEvery)
		expect(t, "without a disk", table, 1, "")
		harness.Must(t, f.Close())
		table, f = open(t, dir+".away", lookups.Agents)
		defer f.Close()
		expect(t, "restarted", table, 0, lookups.Interrupted)
	})
}

func TestFileKeepsOnlyWhatTheModeAllows(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir, from := t.TempDir(), netip.MustParseAddr("10.11.12.13")
		table, f := open(t, dir, lookups.Addresses)
		table.Note(lookups.ByDNS, from, hit(0))
		harness.Must(t, f.Close())
		table, f = open(t, dir, lookups.Addresses)
		defer f.Close()
		if row := read(table).Rows[0]; !slices.Equal(row.Sources, []netip.Addr{from}) || row.MoreSources {
			t.Errorf("got %+v after a restart, want only %v", row, from)
		}
		before := harness.Good(os.Stat(f.cfg.Path))(t)
		time.Sleep(saveEvery + time.Second)
		if !os.SameFile(before, harness.Good(os.Stat(f.cfg.Path))(t)) {
			t.Error("an unchanged table was written again")
		}
		table.SetMode(lookups.Agents)
		synctest.Wait()
		if data := harness.Good(os.ReadFile(f.cfg.Path))(t); bytes.Contains(data, from.AsSlice()) || len(read(table).Rows[0].Sources) > 0 {
			t.Error("the mode agents has kept an address")
		}
		table.SetMode(lookups.Off)
		synctest.Wait()
		if _, err := os.Stat(f.cfg.Path); err == nil {
			t.Error("the mode off has kept the file")
		}
	})
}

func TestFloodDuringOutageLeavesRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		table := NewTable(lookups.Agents)
		time.Sleep(2 * time.Hour)
		for i := range 2 * lookups.MaxKeys {
			table.Note(lookups.ByDNS, netip.IPv6Loopback(), lookups.Hit{Key: hit(i + 1).Key, Presence: lookups.Unsure})
		}
		table.Note(lookups.ByDNS, netip.IPv6Loopback(), hit(0))
		expect(t, "after the flood", table, 1, lookups.Overflow)
		for _, want := range []int{maxUnsure + 1, 0} {
			time.Sleep(lookups.Retention - time.Hour)
			if table.expire(); len(table.rows) != want {
				t.Errorf("got %d rows, want %d", len(table.rows), want)
			}
		}
		table.Note(lookups.ByHTTP, netip.IPv6Loopback(), hit(0))
		expect(t, "in a row that is used again", table, 1, "")
	})
}

func TestClockStepsForward(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		table := NewTable(lookups.Agents)
		table.Note(lookups.ByDNS, netip.IPv6Loopback(), hit(0))
		time.Sleep(2 * lookups.Retention)
		table.followClock(2*lookups.Retention, stampOf(time.Now()))
		table.expire()
		expect(t, "after the step", table, 1, lookups.Short)
	})
}

// TestTouchNeitherWaitsNorAllocates would hang if Touch took a lock.
func TestTouchNeitherWaitsNorAllocates(t *testing.T) {
	table := NewTable(lookups.Addresses)
	n, from, now := table.Allot(hit(0)), netip.MustParseAddr("10.0.0.1"), time.Now()
	for _, mu := range []*sync.Mutex{&table.mu, &table.at(n).sources.Load().replacing} {
		mu.Lock()
		allocations := testing.AllocsPerRun(100, func() {
			from, now = from.Next(), now.Add(time.Second)
			table.Touch(n, lookups.ByDNS, from, now)
		})
		mu.Unlock()
		if allocations > 0 {
			t.Errorf("Touch allocates %v times, want 0", allocations)
		}
	}
}

// BenchmarkTouch measures all that the fast path does for a client on another machine.
func BenchmarkTouch(b *testing.B) {
	table := NewTable(lookups.Agents)
	n, from, now := table.Allot(hit(0)), netip.MustParseAddr("10.0.0.1"), time.Now()
	table.SetOwn(slices.Repeat([]netip.Addr{from.Next()}, 4))
	for b.Loop() {
		table.Touch(n, lookups.ByDNS, from, now)
	}
}
