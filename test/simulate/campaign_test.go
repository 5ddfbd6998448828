package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"consul.internal/test/judge"
	"consul.internal/test/simrun"
)

// simulate runs a campaign with a stand-in for the simulation, and returns the output.
func simulate(t *testing.T, o options, saved judge.Plan, run func(judge.Plan, simrun.Detail) (hash string, broken judge.Promise)) (string, error) {
	t.Helper()
	var output strings.Builder
	o.seed, o.seeds, o.schedules, o.jobs = 1, max(o.seeds, 1), 1, 1
	c := campaign{options: o, program: simrun.Program{Commit: "c1"}, output: &output}
	c.runner = func(_ context.Context, p judge.Plan, d simrun.Detail) (simrun.Outcome, error) {
		hash, broken := run(p, d)
		out := simrun.Outcome{Plan: p}
		if out.Hash, out.Plan.Hash = hash, hash; broken != "" {
			out.Failures = []judge.Failure{{Promise: broken}}
		}
		return out, nil
	}
	err := c.run(t.Context(), o.plans([]judge.Plan{saved}))
	return output.String(), err
}

func TestGuard(t *testing.T) {
	threads, runs := 0, 0
	output, err := simulate(t, options{out: t.TempDir(), seeds: 50, guard: 20}, judge.Plan{}, func(p judge.Plan, d simrun.Detail) (string, judge.Promise) {
		if runs++; p.Schedule == 0 {
			threads++
		}
		return fmt.Sprint(p.Seed, d.Debug), ""
	})
	if threads != 5 || runs != 52 || err == nil || !strings.Contains(output, "The product has failed in 0, and the simulation itself in 2.") {
		t.Errorf("%d runs, %d of them on threads, ended with %v:\n%s", runs, threads, err, output)
	}
}

func TestSavedHashIsCompared(t *testing.T) {
	for commit, differs := range map[string]bool{"c1": true, "c0": false} {
		saved := judge.Draw(1, 1)
		saved.Schedule, saved.Commit, saved.Hash = 7, commit, "before"
		output, err := simulate(t, options{out: t.TempDir(), plan: "file", guard: 20}, saved, func(p judge.Plan, _ simrun.Detail) (string, judge.Promise) {
			return fmt.Sprint("schedule ", p.Schedule), ""
		})
		if (err != nil) != differs || !strings.Contains(output, "schedule 7") {
			t.Errorf("a plan from commit %s ended with %v:\n%s", commit, err, output)
		}
	}
}

// TestFailureOnThreads follows a race through the search for a schedule and through the shrinker.
func TestFailureOnThreads(t *testing.T) {
	o := options{out: t.TempDir(), seeds: 10, rounds: 3, guard: 20, shrink: time.Hour}
	culprit := judge.Draw(10, 3).Rounds[2].Steps[0].Seed
	output, err := simulate(t, o, judge.Plan{}, func(p judge.Plan, _ simrun.Detail) (string, judge.Promise) {
		last := p.Rounds[len(p.Rounds)-1].Steps
		// The schedule that fails depends on the plan.
		if slices.ContainsFunc(last, func(s judge.Step) bool { return s.Seed == culprit }) && (p.Schedule == 0 || p.Schedule%3 == uint64(p.Steps()%3)) {
			return "h", judge.G5
		}
		return "h", ""
	})
	_, command, _ := strings.Cut(output[strings.LastIndex(output, "To repeat"):], "make simulate PLAN=")
	file, _, _ := strings.Cut(command, "\n")
	shrunk, errRead := judge.ReadPlan(file)
	if err == nil || errRead != nil || shrunk.Steps() != 1 || shrunk.Schedule%3 != 1 || filepath.Dir(file) != filepath.Join(o.out, "plans") ||
		!strings.Contains(output, "The product has failed in 1, and the simulation itself in 0.") {
		t.Errorf("the campaign ended with %v and the plan %s:\n%s", errors.Join(err, errRead), shrunk, output)
	}
}

// TestRatesSpanAllSeeds has runs of which one alone exceeds both rates.
func TestRatesSpanAllSeeds(t *testing.T) {
	for _, c := range []struct {
		others judge.Rates
		want   string
	}{
		{judge.Rates{Answers: 1000, Stale: 22, Writes: 200}, ""},
		{judge.Rates{Answers: 1000, Stale: 30, Writes: 200}, "answers across a lossy path are stale"},
		{judge.Rates{Answers: 1000, Writes: 200, Failed: 2}, "forwarded writes"},
	} {
		run := campaign{options: options{seed: 1, seeds: 50, schedules: 1, guard: 100, jobs: 1}, output: io.Discard}
		run.runner = func(_ context.Context, p judge.Plan, _ simrun.Detail) (simrun.Outcome, error) {
			out := simrun.Outcome{Plan: p}
			if out.Counts.Lossy = c.others; p.Seed == 1 {
				out.Counts.Lossy = judge.Rates{Answers: 1000, Stale: 200, Writes: 200, Failed: 26}
			}
			return out, nil
		}
		err := run.run(t.Context(), run.plans(nil))
		if (err == nil) != (c.want == "") || (err != nil && !strings.Contains(err.Error(), c.want)) {
			t.Errorf("with %+v in the other runs, the error is %v, want %q", c.others, err, c.want)
		}
	}
}
