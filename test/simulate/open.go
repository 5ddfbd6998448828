package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"consul.internal/test/judge"
	"consul.internal/test/simrun"
)

// openSchedules is how many schedules an open plan gets to fail. Each commit changes the order of events, so the schedule that has
// failed before may pass. A plan that fails under three of four schedules passes all of these once in 65,000 commits.
const openSchedules = 8

// openPlan is a failure that is not fixed yet.
type openPlan struct {
	file string
	judge.Plan
}

// followOpen runs an open plan until it fails. It must break only promises that it records.
func (c *campaign) followOpen(ctx context.Context, open openPlan) error {
	if open.Rare {
		c.say("%s is not replayed, and stays open: it breaks %q on commit %s", open.file, open.Breaks, open.Commit)
		return nil
	}
	plan, first := open.Plan, cmp.Or(c.schedule, open.Schedule, open.Seed, 1)
	for i := range uint64(openSchedules) {
		if plan.Schedule = first + i; c.threads {
			plan.Schedule = 0
		}
		o, err := c.runner(ctx, plan, simrun.Detail{})
		if err != nil {
			return err
		}
		if slices.ContainsFunc(o.Failures, func(f judge.Failure) bool { return !slices.Contains(open.Breaks, f.Promise) }) {
			c.count(o, false)
			c.noteChange(fmt.Errorf("%s breaks %q, but records only %q", open.file, o.Broken(), open.Breaks))
			return c.keep(o, "")
		}
		c.countOpen(o)
		if o.Failed() {
			c.say("%s still breaks %q, as it records", open.file, o.Broken())
			return nil
		}
	}
	c.noteChange(fmt.Errorf("%s has passed under %d schedules: if its fault is fixed, remove its Breaks and move it out of the folder open; "+
		"otherwise make it fail more often", open.file, openSchedules))
	return nil
}

// countOpen counts the cost of a run whose outcome is expected.
func (c *campaign) countOpen(o simrun.Outcome) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.runs, c.cpu = c.runs+1, c.cpu+o.CPU
}

func (c *campaign) noteChange(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.changed = append(c.changed, err)
}
