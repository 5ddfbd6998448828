// Command mutate measures how well the simulation finds faults. "make mutate" runs it in the root of the repository.
//
// Each file in patches breaks a promise (patch.go). The command builds the simulation with one patch at a time, as an overlay that
// leaves the work tree alone (binary.go). It then tries the ordinary seeds, the same for all patches (search.go). A fault is found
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
)

const (
	// defaultRounds is half the length of a plan of "make simulate". A seed has one layout and half of the kinds of steps, so short
	// plans try more of both. Its start and end cost half a round, and some faults need a history of several rounds.
	defaultRounds = 5
	// roundPatience is the real time for each round after which a run counts as hung. A round takes a few seconds.
	roundPatience = 30 * time.Second
)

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
	flag.StringVar(&o.patches, "patches", "test/mutate/patches", "the directory of the patches")
	flag.StringVar(&o.out, "out", "build/mutate", "the directory for plans and output")
	flag.StringVar(&o.only, "only", "", "the names of the patches to try, with commas or spaces between them; empty means all")
	flag.Uint64Var(&o.seed, "seed", 1, "the first seed")
	flag.IntVar(&o.rounds, "rounds", defaultRounds, "the number of rounds of each seed")
	flag.IntVar(&o.jobs, "jobs", runtime.GOMAXPROCS(0), "the number of simulations at once")
	flag.DurationVar(&o.limit, "limit", 10*time.Minute, "the time for each patch, without its build")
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
	if o.rounds <= 0 || o.jobs <= 0 || o.limit <= 0 {
		return errors.New("nothing would run: ROUNDS, JOBS and LIMIT must be positive")
	}
	patches, err := readPatches(o.patches, strings.Fields(strings.ReplaceAll(o.only, ",", " ")))
	if err != nil {
		return err
	}
	if o.out, err = filepath.Abs(o.out); err != nil {
		return err
	}
	unpatched := o.binaryIn(o.out)
	if err := unpatched.build(ctx, o.goCommand, ""); err != nil {
		return err
	}
	defer os.Remove(unpatched.path)
	fmt.Fprintln(table, "| patch | area | promise | found | seconds | seeds tried | seed | other failures |\n|---|---|---|---|---|---|---|---|")
	var unbuilt []error
	found := 0
	for _, p := range patches {
		r, err := o.measure(ctx, p, unpatched, notes)
		switch {
		case ctx.Err() != nil:
			return fmt.Errorf("interrupted during patch %s", p.name)
		case err != nil:
			unbuilt = append(unbuilt, err)
			fmt.Fprintf(table, "| %s | %s | %s | not built | | | | |\n", p.name, p.area, strings.Join(p.promises, ", "))
			continue
		case r.promise != "":
			found++
		}
		fmt.Fprintln(table, row(p, r))
	}
	fmt.Fprintf(table, "\nFound %d of %d within %v each, from seed %d, with %d rounds a seed and %d at once.\n",
		found, len(patches), o.limit, o.seed, o.rounds, o.jobs)
	return errors.Join(unbuilt...)
}

func (o options) binaryIn(dir string) binary {
	return binary{path: filepath.Join(dir, "daemon.test"), patience: time.Duration(o.rounds+1) * roundPatience}
}

// measure builds the simulation with a patch, and searches for its fault. It replaces what an earlier run has left of that patch.
func (o options) measure(ctx context.Context, p patch, unpatched binary, notes io.Writer) (result, error) {
	dir := filepath.Join(o.out, p.name)
	control := filepath.Join(dir, "unpatched")
	if err := errors.Join(os.RemoveAll(dir), os.MkdirAll(control, 0o755)); err != nil {
		return result{}, err
	}
	overlay, err := p.writeOverlay(".", dir)
	if err != nil {
		return result{}, err
	}
	patched := o.binaryIn(dir)
	if err := patched.build(ctx, o.goCommand, overlay); err != nil {
		return result{}, err
	}
	defer os.Remove(patched.path)
	return search{
		promises: p.promises, first: o.seed, jobs: o.jobs, limit: o.limit,
		patched: func(ctx context.Context, seed uint64) outcome {
			return patched.simulate(ctx, dir, seed, fmt.Sprint("-sim.rounds=", o.rounds))
		},
		unpatched: func(ctx context.Context, seed uint64) outcome {
			return unpatched.simulate(ctx, control, seed, "-sim.plan="+planFile(dir, seed))
		},
		ignored: func(seed uint64, why string) {
			fmt.Fprintf(notes, "%s: seed %d does not count: it %s; see %s\n", p.name, seed, why, seedFile(dir, seed, ".txt"))
		},
	}.run(ctx), nil
}

func row(p patch, r result) string {
	promise, found, seed := strings.Join(p.promises, ", "), "no", ""
	if r.promise != "" {
		promise, found, seed = r.promise, "yes", strconv.FormatUint(r.seed, 10)
	}
	return fmt.Sprintf("| %s | %s | %s | %s | %.0f | %d | %s | %d |", p.name, p.area, promise, found, r.took.Seconds(), r.tried, seed, r.others)
}
