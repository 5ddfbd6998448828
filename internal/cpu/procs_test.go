package cpu

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestProcs(t *testing.T) {
	for _, c := range []struct{ cores, fixed, procs, turns int }{
		{1, 0, 3, 1}, {2, 0, 4, 2}, {4, 0, 7, 4}, {16, 0, 23, 16},
		{2, 1, 0, 1}, {2, 2, 0, 1}, {8, 8, 0, 5}, {2, 16, 0, 2}, // the operator's value is never changed
	} {
		procs := 0
		p := &Procs{fixed: c.fixed, cores: func() int { return c.cores }, setProcs: func(n int) int { procs = n; return 0 }}
		p.update()
		if procs != c.procs || p.Turns() != c.turns {
			t.Errorf("%d cores, GOMAXPROCS=%d: set %d Ps and %d turns, want %d and %d", c.cores, c.fixed, procs, p.Turns(), c.procs, c.turns)
		}
	}
}

func TestProcsReadTheEnvironment(t *testing.T) {
	for value, want := range map[string]int{"": 0, "6": 6, "-1": 0, "many": 0} {
		t.Setenv("GOMAXPROCS", value)
		if got := NewProcs().fixed; got != want {
			t.Errorf("GOMAXPROCS=%q counts as %d, want %d", value, got, want)
		}
	}
}

func TestProcsFollowTheLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var cores, procs atomic.Int64
		cores.Store(2)
		p := &Procs{cores: func() int { return int(cores.Load()) }, setProcs: func(n int) int { return int(procs.Swap(int64(n))) }}
		p.Open(t.Context())
		defer p.Close()
		cores.Store(8)
		time.Sleep(recount + time.Second)
		if procs.Load() != 12 || p.Turns() != 8 {
			t.Errorf("after the limit rose to 8 cores: %d Ps and %d turns, want 12 and 8", procs.Load(), p.Turns())
		}
	})
}
