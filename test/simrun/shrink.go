package simrun

import (
	"context"

	"consul.internal/test/judge"
)

// shrinkSchedules is how many schedules a smaller plan gets. Any change of a plan changes the order of all later events, so the
// schedule that has failed before is no better than another.
const shrinkSchedules = 3

// Runner follows a plan, as Program.Run does.
type Runner func(context.Context, judge.Plan, Detail) (Outcome, error)

// Search runs a plan under n schedules from first on, and returns the first run that breaks a promise.
func (run Runner) Search(ctx context.Context, plan judge.Plan, promise judge.Promise, first, n uint64) (_ Outcome, found bool) {
	for plan.Schedule = first; plan.Schedule < first+n; plan.Schedule++ {
		o, err := run(ctx, plan, Detail{})
		if err != nil || o.Breaks(promise) {
			return o, err == nil
		}
	}
	return Outcome{}, false
}

// Shrink returns the run of the smallest plan that still breaks the first promise that failed has broken. When ctx is done, that is
// the smallest one so far.
func (run Runner) Shrink(ctx context.Context, failed Outcome) Outcome {
	promise := failed.Failures[0].Promise
	judge.Shrink(failed.Plan, func(smaller judge.Plan) (judge.Plan, bool) {
		o, found := run.Search(ctx, smaller, promise, max(1, smaller.Schedule), shrinkSchedules)
		if found {
			failed = o
		}
		return o.Plan, found
	})
	return failed
}
