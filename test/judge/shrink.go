package judge

import "slices"

// Shrink removes rounds and steps from a plan, as long as fails reports true for the rest.
func Shrink(p Plan, fails func(Plan) bool) Plan {
	try := func(change func(*Plan)) bool {
		smaller := p
		smaller.Rounds = slices.Clone(p.Rounds)
		if change(&smaller); !fails(smaller) {
			return false
		}
		p = smaller
		return true
	}
	// Most failures need only the last round, so large parts go first.
	for size := len(p.Rounds) - 1; size > 0; size /= 2 {
		for at := 0; at+size <= len(p.Rounds) && size < len(p.Rounds); {
			if !try(func(q *Plan) { q.Rounds = slices.Delete(q.Rounds, at, at+size) }) {
				at += size
			}
		}
	}
	if p.Layout.Asked {
		try(func(q *Plan) { q.Layout.Asked, q.Layout.Steered = false, false })
	}
	for r := range p.Rounds {
		for s := len(p.Rounds[r].Steps) - 1; s >= 0 && len(p.Rounds[r].Steps) > 1; s-- {
			try(func(q *Plan) { q.Rounds[r].Steps = without(q.Rounds[r].Steps, s) })
		}
	}
	return p
}

// without returns the steps without one. The others keep their times.
func without(steps []Step, i int) []Step {
	rest := slices.Delete(slices.Clone(steps), i, i+1)
	if i < len(rest) {
		rest[i].After += steps[i].After
	}
	return rest
}
