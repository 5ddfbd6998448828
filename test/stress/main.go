// Command stress runs chosen tests many times. "make stress" runs it in the root of the repository.
//
// Each run is one test in a process of its own. A test that uses the lab runs under seeded schedules, and a failure among those
// repeats. Every test also runs on real threads, beside goroutines that keep all cores busy.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"runtime"
	"syscall"

	"consul.internal/test/simrun"
)

type options struct {
	goCommand, out, patch string
	packages, run, base   string

	schedule, schedules uint64
	count, jobs         int
	short               bool
}

func main() {
	var o options
	flag.StringVar(&o.goCommand, "go", "go", "the go command")
	flag.StringVar(&o.out, "out", "build/stress", "the directory for the programs, and for the output of failures")
	flag.StringVar(&o.patch, "patch", "", "the name of a deliberate fault to apply")
	flag.StringVar(&o.packages, "packages", "", "the packages to test; empty means the tests that a change has touched")
	flag.StringVar(&o.run, "run", "", "a regular expression for the whole names of the tests")
	flag.StringVar(&o.base, "base", "", "the commit before the change; empty means HEAD, or its parent if no file has changed")
	flag.Uint64Var(&o.schedule, "schedule", 1, "the first schedule")
	flag.Uint64Var(&o.schedules, "schedules", 20, "the number of schedules for each test")
	flag.IntVar(&o.count, "count", 5, "the number of runs on real threads for each test")
	flag.IntVar(&o.jobs, "jobs", runtime.GOMAXPROCS(0), "the number of runs at once")
	flag.BoolVar(&o.short, "short", true, "run the short forms")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := o.stress(ctx, os.Stdout)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "stress:", err)
		os.Exit(1)
	}
}

func (o options) stress(ctx context.Context, output io.Writer) error {
	if o.schedule == 0 || o.jobs <= 0 || o.count < 0 {
		return errors.New("SCHEDULE and JOBS must be positive, and COUNT cannot be negative")
	}
	patch, err := simrun.NamedPatch(o.patch)
	if err != nil {
		return err
	}
	targets, err := o.choose(ctx)
	if err != nil {
		return err
	}
	r := runner{options: o, output: output}
	for _, t := range targets {
		if err := r.test(ctx, t, patch); err != nil {
			return err
		}
	}
	return r.verdict()
}
