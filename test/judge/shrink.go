package judge

import "slices"

// Shrink removes rounds and steps from a plan for as long as the rest fails. fails returns the plan of the failed run, which may have
// another schedule and may end sooner.
func Shrink(p Plan, fails func(Plan) (Plan, bool)) Plan {
	try := func(change func(*Plan)) bool {
		smaller := p
		smaller.Rounds = slices.Clone(p.Rounds)
		if change(&smaller); smaller.check() != nil {
			return false
		}
		smaller, failed := fails(smaller)
		if failed {
			p = smaller
		}
		return failed
	}
	// A run stops at its failure, which mostly needs only the last round.
	for size := len(p.Rounds) - 1; size > 0; size /= 2 {
		for at := 0; at+size < len(p.Rounds); {
			if !try(func(q *Plan) { q.Rounds = slices.Delete(q.Rounds, at, at+size) }) {
				at += size
			}
		}
	}
	if p.Layout.Proxied {
		try(func(q *Plan) { q.Layout.Proxied, q.Layout.Listed = false, false })
	}
	if p.Layout.Asked {
		try(func(q *Plan) {
			q.Layout.Asked, q.Layout.Steered, q.Layout.Waited, q.Layout.Surveyed, q.Layout.Cached = false, false, false, false, false
			q.Layout.Recorded = false
		})
	}
	for r := 0; r < len(p.Rounds); r++ {
		for size := len(p.Rounds[r].Steps) / 2; size > 0; size /= 2 {
			for at := 0; r < len(p.Rounds) && at+size <= len(p.Rounds[r].Steps); {
				if !try(func(q *Plan) { q.Rounds[r].Steps = without(q.Rounds[r].Steps, at, at+size) }) {
					at += size
				}
			}
		}
	}
	return p
}

// without returns the steps without steps[from:to]. The others keep their times.
func without(steps []Step, from, to int) []Step {
	rest := slices.Delete(slices.Clone(steps), from, to)
	if from < len(rest) {
		for _, removed := range steps[from:to] {
			rest[from].After += removed.After
		}
	}
	return rest
}
