//go:build replay

package daemon_test

import (
	"bytes"
	"flag"
	"os"
	"runtime"
	"testing"
	"testing/cryptotest"

	"consul.internal/test/memnet"
)

var simTrace = flag.String("sim.trace", "", "write a line for each network write of TestReplay into this file")

// TestReplay follows one plan with a seeded runtime, and prints the hash of its network writes. It needs the overlay of
// test/replay and a process of its own; see "make simulate REPLAY=1".
func TestReplay(t *testing.T) {
	if *simSeeds != 1 || *simFor != 0 {
		t.Fatal("a replay follows one plan; give SEED or PLAN, and neither SEEDS nor FOR")
	}
	plan := planOf(t, *simSeed)
	var lines bytes.Buffer
	trace := memnet.NewTrace(&lines)
	cryptotest.SetGlobalRandom(t, plan.Seed)
	runtime.Replay(plan.Seed)
	counts := simulate(t, plan, trace)
	t.Logf("trace of seed %d: %v, in %v of fake time", plan.Seed, trace, counts.Time)
	if *simTrace != "" {
		if err := os.WriteFile(*simTrace, lines.Bytes(), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}
