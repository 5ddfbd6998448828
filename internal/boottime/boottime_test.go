package boottime

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestKernelIsAskedAfterJumps(t *testing.T) {
	var monotonic, wall, slept time.Duration
	reads := 0
	k := kernel{read: func() time.Duration { reads++; return slept }}
	for _, step := range []struct {
		name                  string
		run, suspend, stepped time.Duration
		want                  time.Duration
		reads                 int
	}{
		{name: "start", reads: 1},
		{name: "running", run: time.Millisecond, reads: 1},
		{name: "a step forward", stepped: time.Hour, reads: 2},
		{name: "a step back", stepped: -2 * time.Hour, reads: 3},
		{name: "a suspend", suspend: time.Minute, want: time.Minute, reads: 4},
		{name: "a suspend and a larger step back", suspend: time.Minute, stepped: -time.Hour, want: 2 * time.Minute, reads: 5},
		{name: "a step that hides a suspend", run: maxUse, suspend: time.Minute, stepped: -time.Minute, want: 3 * time.Minute, reads: 6},
		{name: "a low reading", run: maxUse, suspend: -time.Millisecond, want: 3 * time.Minute, reads: 7},
	} {
		monotonic, wall, slept = monotonic+step.run, wall+step.run+step.suspend+step.stepped, slept+step.suspend
		if got := k.suspended(monotonic, wall); got != step.want || reads != step.reads {
			t.Errorf("%s: suspended for %s after %d readings, want %s after %d", step.name, got, reads, step.want, step.reads)
		}
	}
}

func TestWall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := Clock(func(time.Time) time.Duration { return time.Hour })
		wall := time.Now().Add(-time.Minute)
		if at := c.FromWall(wall); c.Since(at) != time.Minute || !c.Wall(at).Equal(wall) {
			t.Errorf("a minute ago is %s old, and returns as %s", c.Since(at), c.Wall(at))
		}
		if age := c.Since(c.FromWall(time.Now().Add(time.Second))); age != UnknownAge {
			t.Errorf("the future is %s old", age)
		}
		if !c.Wall(time.Time{}).IsZero() || !c.FromWall(time.Time{}).IsZero() {
			t.Error("the zero time has changed")
		}
	})
}

func TestSystemSeesNoSuspendInRunningTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := System()
		began := c.Now()
		time.Sleep(time.Hour)
		if passed := c.Since(began); passed != time.Hour {
			t.Errorf("%s have passed", passed)
		}
	})
}

func BenchmarkAt(b *testing.B) {
	c, now := System(), time.Now()
	for b.Loop() {
		c.At(now)
	}
}
