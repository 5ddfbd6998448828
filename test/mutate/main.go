// Command mutate measures how well the simulation finds faults. "make mutate" runs it in the root of the repository.
//
// Each file in patches breaks a promise. The command builds the simulation with one patch at a time, as an overlay that
// leaves the work tree alone (package simrun). It then tries the ordinary seeds, the same for all patches (search.go). A fault is found
// when a failure names one of the patch's promises, and the same plan passes without the patch.
//
// The table goes to standard output, and failures that do not count go to standard error. A fault that is not found is a result,
// so only a patch that cannot be built makes the command fail.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"time"

	"consul.internal/test/judge"
	"consul.internal/test/simrun"
)

// longRounds is half the length of a long plan of "make simulate". A seed has one layout and half of the kinds of steps, so shorter
// plans try more of both. Its start and end cost half a round, and some faults need a history of several rounds.
const longRounds = 5

type options struct {
	goCommand string
	patches   string
	out       string
	only      string
	seed      uint64
	rounds    int
	jobs      int
	limit     time.Duration
}

func main() {
	var o options
	flag.StringVar(&o.goCommand, "go", "go", "the go command")
	flag.StringVar(&o.patches, "patches", simrun.Patches, "the directory of the patches")
	flag.StringVar(&o.out, "out", "build/mutate", "the directory for plans and output")
	flag.StringVar(&o.only, "only", "", "the names of the patches to try, with commas or spaces between them; empty means all")
	flag.Uint64Var(&o.seed, "seed", 1, "the first seed")
	flag.IntVar(&o.rounds, "rounds", 0, "the number of rounds of each seed; 0 mixes short and long plans")
	flag.IntVar(&o.jobs, "jobs", runtime.GOMAXPROCS(0), "the number of simulations at once")
	flag.DurationVar(&o.limit, "limit", 10*time.Minute, "the CPU time for each patch, without its build")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := o.run(ctx, os.Stdout, os.Stderr)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "mutate:", err)
		os.Exit(1)
	}
}

func (o options) run(ctx context.Context, table, notes io.Writer) error {
	if o.rounds < 0 || o.jobs <= 0 || o.limit <= 0 {
		return errors.New("nothing would run: ROUNDS, JOBS and LIMIT must be positive")
	}
	patches, err := simrun.ReadPatches(o.patches, strings.Fields(strings.ReplaceAll(o.only, ",", " ")))
	if err != nil {
		return err
	}
	unpatched, err := simrun.Build(ctx, o.goCommand, filepath.Join(o.out, "unpatched"), simrun.Patch{})
	if err != nil {
		return err
	}
	defer os.Remove(unpatched.Path)
	if unpatched.NoReplay != nil {
		fmt.Fprintln(notes, unpatched.NoReplay)
	}
	fmt.Fprintln(table, "| patch | area | promise | found | CPU seconds | seeds tried | seed | other failures |\n|---|---|---|---|---|---|---|---|")
	var unbuilt []error
	found := 0
	for _, p := range patches {
		r, err := o.measure(ctx, p, unpatched, notes)
		switch {
		case ctx.Err() != nil:
			return fmt.Errorf("interrupted during patch %s", p.Name)
		case err != nil:
			unbuilt = append(unbuilt, err)
			fmt.Fprintf(table, "| %s | %s | %s | not built | | | | |\n", p.Name, p.Area, strings.Join(p.Promises, ", "))
			continue
		case r.promise != "":
			found++
		}
		fmt.Fprintln(table, row(p, r))
	}
	fmt.Fprintf(table, "\nFound %d of %d within %v of CPU time each, from seed %d, with %d at once.\n", found, len(patches), o.limit, o.seed, o.jobs)
	return errors.Join(unbuilt...)
}

func (o options) draw(seed uint64) judge.Plan {
	plan := judge.DrawMixed(seed, longRounds)
	if o.rounds > 0 {
		plan = judge.Draw(seed, o.rounds)
	}
	plan.Schedule = max(1, seed)
	return plan
}

// measure builds the simulation with a patch, and searches for its fault. It replaces what an earlier run has left of that patch.
func (o options) measure(ctx context.Context, p simrun.Patch, unpatched simrun.Program, notes io.Writer) (result, error) {
	dir := filepath.Join(o.out, p.Name)
	if err := os.RemoveAll(dir); err != nil {
		return result{}, err
	}
	patched, err := simrun.Build(ctx, o.goCommand, dir, p)
	if err != nil {
		return result{}, err
	}
	defer os.Remove(patched.Path)
	stem := func(seed uint64) string { return filepath.Join(dir, strconv.FormatUint(seed, 10)) }
	follow := func(ctx context.Context, program simrun.Program, plan judge.Plan, stem string) outcome {
		run, err := program.Run(ctx, plan, simrun.Detail{})
		if err != nil || !run.Failed() {
			return outcome{err: err, cpu: run.CPU}
		}
		return outcome{broken: run.Broken(), err: run.Keep(stem), cpu: run.CPU}
	}
	r := search{
		promises: p.Promises, first: o.seed, jobs: o.jobs, limit: o.limit,
		patched: func(ctx context.Context, seed uint64) outcome { return follow(ctx, patched, o.draw(seed), stem(seed)) },
		unpatched: func(ctx context.Context, seed uint64) outcome {
			plan, err := judge.ReadPlan(stem(seed) + ".json")
			if err != nil {
				return outcome{err: err}
			}
			return follow(ctx, unpatched, plan, stem(seed)+"-unpatched")
		},
		ignored: func(seed uint64, why string) {
			fmt.Fprintf(notes, "%s: seed %d does not count: it %s; see %s.txt\n", p.Name, seed, why, stem(seed))
		},
	}.run(ctx)
	if r.promise != "" {
		fmt.Fprintf(notes, "%s: to repeat it: %s\n", p.Name, patched.Command(stem(r.seed)))
	}
	return r, nil
}

func row(p simrun.Patch, r result) string {
	promise, found, seed := strings.Join(p.Promises, ", "), "no", ""
	if r.promise != "" {
		promise, found, seed = r.promise, "yes", strconv.FormatUint(r.seed, 10)
	}
	return fmt.Sprintf("| %s | %s | %s | %s | %.0f | %d | %s | %d |", p.Name, p.Area, promise, found, r.cpu.Seconds(), r.tried, seed, r.others)
}
