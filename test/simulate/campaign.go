package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"consul.internal/test/judge"
	"consul.internal/test/simrun"
)

const (
	// longRun is the fake time from which new seeds must have reached every kind of step and every rare branch.
	longRun = 12 * time.Hour
	// searchedSchedules is how many schedules are tried for a failure on real threads.
	searchedSchedules = 20
	// shownBytes limits the printed part of a report, which can have the stacks of all goroutines.
	shownBytes = 16 << 10
)

// campaign runs plans, and follows up on their failures.
type campaign struct {
	options
	program simrun.Program
	runner  simrun.Runner
	open    []openPlan
	output  io.Writer

	mu       sync.Mutex // guards the output and the fields below
	counts   judge.Counts
	runs     int
	cpu      time.Duration
	product  int // runs in which the product has broken a promise
	own      int // those that the simulation has spoiled
	repeated int
	changed  []error // of open plans that no longer fail as they record
}

func (c *campaign) run(ctx context.Context, plans iter.Seq[judge.Plan]) error {
	jobs, ctx := errgroup.WithContext(ctx)
	jobs.SetLimit(c.jobs)
	var replays uint64
	for plan := range plans {
		if ctx.Err() != nil {
			break
		}
		if plan.Schedule != 0 {
			replays++
		}
		guarded := plan.Schedule != 0 && replays%c.guard == 0
		jobs.Go(func() error { return c.follow(ctx, plan, guarded) })
	}
	for _, plan := range c.open {
		jobs.Go(func() error { return c.followOpen(ctx, plan) })
	}
	err := jobs.Wait()
	if c.plan == "" {
		c.say("%s", c.counts)
	} else {
		c.say("%s", c.counts.Exemptions())
	}
	c.say("%d runs in %v of CPU time, which is %.0f in an hour. The guard has repeated %d.", c.runs, c.cpu.Round(time.Second),
		float64(c.runs)/max(c.cpu, time.Second).Hours(), c.repeated)
	if c.counts.Lossy != (judge.Rates{}) {
		c.say("%s", c.counts.Lossy)
		err = errors.Join(err, c.counts.Lossy.Check())
	}
	c.say("The product has failed in %d, and the simulation itself in %d.", c.product, c.own)
	if missing := c.counts.Unreached(); c.plan == "" && c.counts.Time >= longRun && len(missing) > 0 {
		err = errors.Join(err, fmt.Errorf("the seeds have never reached: %q", missing))
	}
	if c.product+c.own > 0 {
		err = errors.Join(err, errors.New("some runs have failed"))
	}
	return errors.Join(err, errors.Join(c.changed...))
}

func (c *campaign) say(format string, args ...any) {
	c.mu.Lock()
	defer c.mu.Unlock()
	fmt.Fprintf(c.output, format+"\n", args...)
}

// follow runs one plan.
func (c *campaign) follow(ctx context.Context, plan judge.Plan, guarded bool) error {
	o, err := c.runner(ctx, plan, simrun.Detail{Debug: c.log != "", Trace: c.trace != ""})
	for file, content := range map[string][]byte{c.log: o.Log, c.trace: o.Trace} {
		if file != "" && err == nil {
			err = os.WriteFile(file, content, 0o644)
		}
	}
	if err != nil {
		return err
	}
	if plan.Patch != "" && plan.Patch != c.program.Patch {
		c.say("%s was saved with PATCH=%s, which this run lacks, so it is no repeat", name(plan), plan.Patch)
	}
	expected, source := "", ""
	if plan.Commit == c.program.Commit && plan.Commit != "" && !strings.HasSuffix(plan.Commit, "+") && plan.Patch == c.program.Patch {
		expected, source = plan.Hash, "the saved run"
	}
	if guarded = guarded && o.Hash != ""; guarded {
		again, err := c.runner(ctx, plan, simrun.Detail{Debug: c.log == ""}) // logs must make no difference either
		if err != nil {
			return err
		}
		expected, source = cmp.Or(again.Hash, "no hash"), "a second run"
	}
	if expected != "" && o.Hash != "" && o.Hash != expected {
		o.Failures = append([]judge.Failure{{Promise: judge.Simulation, Text: fmt.Sprintf(
			"the replay has %s, but %s has %s; run it twice with TRACE, and diff shows where they part", o.Hash, source, expected)}}, o.Failures...)
		c.count(o, guarded)
		return c.keep(o, "")
	}
	if c.count(o, guarded); !o.Failed() {
		return nil
	}
	return c.pursue(ctx, o)
}

func (c *campaign) count(o simrun.Outcome, guarded bool) {
	verdict := "passes"
	if o.Failed() {
		verdict = "breaks " + strings.Join(o.Broken(), ", ")
	}
	c.say("%s %s: %v of fake time, %v of CPU time, %s", name(o.Plan), verdict, o.Counts.Time.Round(time.Second), o.CPU.Round(time.Second),
		cmp.Or(o.Hash, "no hash"))
	c.mu.Lock()
	defer c.mu.Unlock()
	c.counts.Add(o.Counts)
	c.runs, c.cpu = c.runs+1, c.cpu+o.CPU
	if guarded {
		c.repeated++
	}
	if o.Breaks(judge.Simulation) {
		c.own++
	} else if o.Failed() {
		c.product++
	}
}

// pursue keeps a failure, searches the schedules for it if it has none, and shrinks it.
func (c *campaign) pursue(ctx context.Context, o simrun.Outcome) error {
	if err := c.keep(o, ""); err != nil {
		return err
	}
	if o.Plan.Schedule == 0 && c.program.NoReplay == nil && !c.threads {
		replayed, found := c.runner.Search(ctx, o.Plan, o.Failures[0].Promise, 1, searchedSchedules)
		if !found {
			c.say("%s: none of the schedules 1 to %d repeats the failure; SCHEDULE and SCHEDULES try others", name(o.Plan), searchedSchedules)
			return ctx.Err()
		}
		if o = replayed; c.shrink == 0 {
			return c.keep(o, "")
		}
	}
	if c.shrink == 0 {
		return nil
	}
	limited, cancel := context.WithTimeout(ctx, c.shrink)
	defer cancel()
	small := c.runner.Shrink(limited, o)
	c.say("%s has shrunk from %d steps to %d:\n%s", name(o.Plan), o.Plan.Steps(), small.Plan.Steps(), small.Plan)
	return c.keep(small, "-shrunk")
}

// keep saves and prints a failure.
func (c *campaign) keep(o simrun.Outcome, suffix string) error {
	stem := filepath.Join(c.out, "plans", fmt.Sprintf("%d-%d%s", o.Plan.Seed, o.Plan.Schedule, suffix))
	command, report := c.program.Command(stem), o.Report()
	if o.Plan.Schedule == 0 {
		command += " THREADS=1"
	}
	c.say("%s, %s\nThe report is in %s.txt, and the agents' log beside it. To repeat the run:\n\t%s", name(o.Plan),
		report[:min(len(report), shownBytes)], stem, command)
	return o.Keep(stem)
}

func name(p judge.Plan) string {
	if p.Schedule == 0 {
		return fmt.Sprintf("seed %d on real threads", p.Seed)
	}
	return fmt.Sprintf("seed %d with schedule %d", p.Seed, p.Schedule)
}
