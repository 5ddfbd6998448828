package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"consul.internal/test/judge"
	"consul.internal/test/simrun"
)

func TestOpenPlan(t *testing.T) {
	dir, plan := t.TempDir(), judge.Draw(1, 1)
	file := filepath.Join(dir, "open", "a.json")
	plan.Breaks = []judge.Promise{judge.G5}
	if err := os.Mkdir(filepath.Dir(file), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(file, []byte(plan.String()), 0o644); err != nil {
		t.Fatal(err)
	}
	known, other := judge.Failure{Promise: judge.G5}, judge.Failure{Promise: judge.G6}
	for name, test := range map[string]struct {
		path     string
		failures map[uint64][]judge.Failure // by schedule
		runs     int
		want     string // in the error
	}{
		"fails at once":          {dir, map[uint64][]judge.Failure{1: {known}}, 1, "<nil>"},
		"fails at last":          {dir, map[uint64][]judge.Failure{openSchedules: {known}}, openSchedules, "<nil>"},
		"has stopped failing":    {dir, nil, openSchedules, "a.json has passed"},
		"breaks another":         {dir, map[uint64][]judge.Failure{2: {other}, 3: {known}}, 2, `a.json breaks ["G6"]`},
		"breaks another too":     {dir, map[uint64][]judge.Failure{1: {known, other}}, 1, `a.json breaks ["G5" "G6"]`},
		"is named by its file":   {file, map[uint64][]judge.Failure{1: {known}}, 1, "some runs have failed"},
		"is named by its folder": {filepath.Dir(file), map[uint64][]judge.Failure{1: {known}}, 1, "<nil>"},
	} {
		t.Run(name, func(t *testing.T) {
			saved, open, err := readPlans(test.path)
			if err != nil {
				t.Fatal(err)
			}
			o := options{out: t.TempDir(), plan: test.path, seeds: uint64(len(saved)), schedules: 1, guard: 20, jobs: 1}
			c := campaign{options: o, open: open, output: io.Discard}
			c.runner = func(_ context.Context, p judge.Plan, _ simrun.Detail) (simrun.Outcome, error) {
				return simrun.Outcome{Plan: p, Result: judge.Result{Failures: test.failures[p.Schedule]}}, nil
			}
			if err := c.run(t.Context(), o.plans(saved)); c.runs != test.runs || !strings.Contains(fmt.Sprint(err), test.want) {
				t.Errorf("%d runs ended with %v, want %d runs and %s", c.runs, err, test.runs, test.want)
			}
		})
	}
}

func TestRarePlanIsNamedAndNotCounted(t *testing.T) {
	var out strings.Builder
	rare := openPlan{"open/a.json", judge.Plan{Rare: true, Commit: "0123abc", Breaks: []judge.Promise{judge.G5}}}
	c := campaign{output: &out}
	want := `open/a.json is not replayed, and stays open: it breaks ["G5"] on commit 0123abc`
	if err := c.followOpen(t.Context(), rare); err != nil || c.runs != 0 || !strings.Contains(out.String(), want) {
		t.Errorf("%d runs ended with %v and the output %q, want none and %q", c.runs, err, out.String(), want)
	}
}
