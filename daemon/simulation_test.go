package daemon_test

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"consul.internal/configs"
	"consul.internal/daemon"
	"consul.internal/test/harness"
	"consul.internal/test/judge"
	"consul.internal/test/memnet"
)

var (
	simSeed   = flag.Uint64("sim.seed", 1, "first seed of TestSimulation")
	simSeeds  = flag.Uint64("sim.seeds", 2, "number of its seeds")
	simFor    = flag.Duration("sim.for", 0, "begin new seeds for this time instead")
	simRounds = flag.Uint("sim.rounds", 0, "number of rounds of each seed; 0 means the default")
	simPlan   = flag.String("sim.plan", "", "follow the plan in this file instead of a seed's")
	simLog    = flag.String("sim.log", "", "write the agents' logs into this file; for one seed")
	simOut    = flag.String("sim.out", "", "write the plans of failures into this directory")
	simShrink = flag.Bool("sim.shrink", false, "shrink these plans")
)

// longRun is the fake time from which a run must have reached every kind of step and every rare branch.
const longRun = 12 * time.Hour

// spinLimit is the real time after which a seed counts as stuck. One takes about a minute.
const spinLimit = 8 * time.Minute

// TestSimulation runs the plans of some seeds; see package judge and "make simulate".
func TestSimulation(t *testing.T) {
	t.Parallel()
	harness.Heavy(t)
	if *simSeeds == 0 || *simFor < 0 {
		t.Fatal("nothing would run: SEEDS and FOR must be positive")
	}
	if *simLog != "" && (*simSeeds > 1 || *simFor > 0) {
		t.Fatal("LOG is for one SEED or PLAN; a failure of a longer run leaves its log in build/plans")
	}
	var mu sync.Mutex
	var counts judge.Counts
	var begun atomic.Uint64
	var workers sync.WaitGroup
	end := time.Now().Add(*simFor)
	for range runtime.GOMAXPROCS(0) {
		workers.Go(func() {
			for n := begun.Add(1) - 1; (*simFor == 0 && n < *simSeeds) || time.Now().Before(end); n = begun.Add(1) - 1 {
				t.Run(strconv.FormatUint(*simSeed+n, 10), func(t *testing.T) {
					one := simulate(t, planOf(t, *simSeed+n), nil)
					mu.Lock()
					defer mu.Unlock()
					counts.Add(one)
				})
			}
		})
	}
	workers.Wait()
	if counts.Seeds == 0 {
		t.Fatal("no plan has run")
	}
	t.Log(counts)
	if missing := counts.Unreached(); counts.Time >= longRun && len(missing) > 0 {
		t.Errorf("the run has never reached: %q", missing)
	}
}

// TestKeptPlans follows the shrunk plans of former failures.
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
			simulate(t, readPlan(t, file), nil)
		})
	}
}

func planOf(t *testing.T, seed uint64) judge.Plan {
	switch {
	case *simPlan != "":
		return readPlan(t, *simPlan)
	case *simRounds > 0:
		return judge.Draw(seed, int(*simRounds))
	}
	return judge.Draw(seed, harness.Size(2, 10))
}

func readPlan(t *testing.T, file string) judge.Plan {
	plan, err := judge.ReadPlan(file)
	if err != nil {
		t.Fatal(err)
	}
	return plan
}

// simulate follows a plan, and fails t for each broken promise. The trace is optional.
func simulate(t *testing.T, plan judge.Plan, trace *memnet.Trace) judge.Counts {
	var log bytes.Buffer // a rare failure may not come again
	opts := judge.Options{Start: startUnbound, Plan: plan, Trace: trace, Log: &log}
	if *simLog != "" {
		f, err := os.Create(*simLog)
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		opts.Log, opts.Debug = f, true
	}
	watchdog := time.AfterFunc(spinLimit, func() {
		debug.SetTraceback("all")
		panic(fmt.Sprintf("seed %d has not ended within %v; fake time stands still while a goroutine spins or waits for a mutex", plan.Seed, spinLimit))
	})
	result := judge.Run(t, opts)
	watchdog.Stop()
	for _, f := range result.Failures {
		t.Errorf("seed %d, round %d: %s", plan.Seed, result.Rounds, f)
	}
	if len(result.Failures) > 0 && *simOut != "" {
		plan.Rounds = plan.Rounds[:result.Rounds]
		keepPlan(t, plan, result.Failures, log.Bytes())
	}
	return result.Counts
}

// keepPlan writes the plan and the log of a failure into files, and for test/mutate the broken promises, one a line. The order of
// goroutines differs from run to run, so the shrinker tries each plan twice.
func keepPlan(t *testing.T, plan judge.Plan, found []judge.Failure, log []byte) {
	fails := func(p judge.Plan) bool {
		for range 2 {
			failures := judge.Run(t, judge.Options{Start: startUnbound, Plan: p}).Failures
			if slices.ContainsFunc(failures, func(f judge.Failure) bool { return f.Promise == found[0].Promise }) {
				return true
			}
		}
		return false
	}
	if *simShrink {
		plan = judge.Shrink(plan, fails)
	}
	file := filepath.Join(*simOut, strconv.FormatUint(plan.Seed, 10))
	var broken []byte
	for _, f := range found {
		broken = fmt.Appendln(broken, f.Promise)
	}
	err := errors.Join(os.MkdirAll(*simOut, 0o755), os.WriteFile(file+".json", []byte(plan.String()), 0o644),
		os.WriteFile(file+".broken", broken, 0o644))
	if err == nil && len(log) > 0 {
		err = os.WriteFile(file+".log", log, 0o644)
	}
	if err != nil {
		t.Fatal(err)
	}
	next := "SHRINK=1 shrinks the plan"
	if *simShrink {
		next = "the log and the report above are from before it was shrunk to:\n" + plan.String()
	}
	t.Logf("to repeat it with debug logs: make simulate PLAN=%s.json LOG=build/agents.log; %s", file, next)
}

func startUnbound(ctx context.Context, s *configs.Settings, opts daemon.Options) (*judge.Agent, error) {
	d, err := daemon.New(s, opts)
	if err != nil {
		return nil, err
	}
	if err := d.Open(ctx); err != nil {
		return nil, err
	}
	names, api, err := d.Unbound(ctx)
	if err != nil {
		return nil, errors.Join(err, d.Close())
	}
	ask := func(query []byte) []byte {
		reply, _ := names.Message(query, netip.IPv6Loopback())
		return reply
	}
	onlyWith := func(key string) bool { return d.Pool().EncryptsWith(key) && d.Pool().Keys() == 1 }
	return &judge.Agent{
		Daemon: d, DNS: ask, HTTP: api, Store: d.Store(), Local: d.Local(),
		Subscribers: d.Subscribers, GossipsOnlyWith: onlyWith, Identity: d.Identity, LocalSecret: d.LocalSecret(),
	}, nil
}
