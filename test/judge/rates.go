package judge

import (
	"errors"
	"fmt"

	"consul.internal/test/judge/model"
)

// This file checks the rates of the stated limit of R2, R3 and G18. A few lost packets decide the rates of one run, so the limit
// applies to the sum of all runs.

const (
	stalePercent  = 3
	failedPercent = 1
	// answersInSpell is about the number of answers that cross the path during the longest permitted spell.
	answersInSpell = 600
)

// writesInSpell returns the number of forwarded writes that the longest permitted spell can take.
func writesInSpell() int { return int(model.FarUplink().Spell / writePause) }

// Rates counts what has crossed a lossy path without a fault.
type Rates struct {
	Answers, Stale int
	Writes, Failed int
}

func (r *Rates) add(o Rates) {
	r.Answers, r.Stale = r.Answers+o.Answers, r.Stale+o.Stale
	r.Writes, r.Failed = r.Writes+o.Writes, r.Failed+o.Failed
}

func (w *world) countWrites(writes, failed int) {
	w.counting.Lock()
	defer w.counting.Unlock()
	w.counts.Lossy.add(Rates{Writes: writes, Failed: failed})
}

// Check returns an error for each rate that has reached its limit. What a single spell can cause proves nothing, which matters only
// for a few runs.
func (r Rates) Check() (err error) {
	if r.Stale > answersInSpell && 100*r.Stale >= stalePercent*r.Answers {
		err = fmt.Errorf("G18 is broken: %d of %d answers across a lossy path are stale, want under %d %%", r.Stale, r.Answers, stalePercent)
	}
	if r.Failed > writesInSpell() && 100*r.Failed >= failedPercent*r.Writes {
		err = errors.Join(err, fmt.Errorf("G18 is broken: %d of %d forwarded writes across a lossy path have failed, want under %d %%",
			r.Failed, r.Writes, failedPercent))
	}
	return err
}

func (r Rates) String() string {
	percent := func(part, all int) float64 { return 100 * float64(part) / float64(max(all, 1)) }
	return fmt.Sprintf("Across lossy paths, %.2f %% of %d answers were stale, and %.2f %% of %d forwarded writes have failed.",
		percent(r.Stale, r.Answers), r.Answers, percent(r.Failed, r.Writes), r.Writes)
}
