package simrun

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/test/judge"
)

func TestWatchdogWaitsForSlowRuns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var progress, fired atomic.Int64
		defer Watch(progress.Load, func() { fired.Add(1) })()
		for range 100 {
			time.Sleep(patience * time.Second / 2)
			progress.Add(1)
		}
		if fired.Load() != 0 {
			t.Fatal("the watchdog has ended a run that advances")
		}
		if time.Sleep(3 * patience * time.Second); fired.Load() != 1 {
			t.Errorf("the watchdog has fired %d times for a run that stands still", fired.Load())
		}
	})
}

func TestBlameForCrash(t *testing.T) {
	for output, want := range map[string]judge.Promise{
		"panic: x\nruntime.f()\nconsul.internal/store.f()\nconsul.internal/test/judge.g()\n": Crashed,
		"panic: x\nconsul.internal/test/judge.g()\nconsul.internal/store.f()\n":              judge.Simulation,
		"panic: x\ngithub.com/hashicorp/raft.(*Raft).run()\n":                                Crashed,
		"--- FAIL: TestPlan\n": judge.Simulation,
	} {
		if got := blameForCrash([]byte(output)); got != want {
			t.Errorf("%q: got %q, want %q", output, got, want)
		}
	}
}
