package daemon_test

import (
	"bytes"
	"path/filepath"
	"runtime/debug"
	"sync/atomic"
	"testing"

	"consul.internal/test/harness"
	"consul.internal/test/judge"
	"consul.internal/test/simrun"
)

// TestKeptPlans follows the shrunk plans of former failures, on real threads.
func TestKeptPlans(t *testing.T) {
	t.Parallel()
	harness.Heavy(t)
	files, err := filepath.Glob("testdata/plans/*.json")
	if err != nil || len(files) == 0 {
		t.Fatal(files, err)
	}
	for _, file := range files {
		t.Run(filepath.Base(file), func(t *testing.T) {
			t.Parallel()
			var seconds atomic.Int64
			defer simrun.Watch(seconds.Load, func() {
				debug.SetTraceback("all")
				panic(file + ": " + simrun.Stuck)
			})()
			var log bytes.Buffer // a rare failure may not come again
			result := judge.Run(t, judge.Options{
				Start: startUnbound, Plan: good(judge.ReadPlan(file))(t), Log: &log, Progress: func() { seconds.Add(1) },
			})
			for _, f := range result.Failures {
				t.Errorf("round %d: %s", result.Rounds, f)
			}
			if t.Failed() {
				t.Logf("the log ends with:\n%s\nto search for a replay: make simulate PLAN=daemon/%s SCHEDULES=20",
					log.Bytes()[max(0, log.Len()-64<<10):], file)
			}
		})
	}
}
