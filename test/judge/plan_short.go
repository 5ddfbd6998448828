package judge

import (
	"math/rand/v2"
	"slices"
)

// queryOutage is the step with which a short plan tests prepared queries in an outage.
const queryOutage = "outage"

// DrawMixed returns the plan of a seed of "make simulate". A quarter of the seeds have longRounds rounds, and the others are short.
// Every eighth seed has the next of seldomKinds as its event.
func DrawMixed(seed uint64, longRounds int) Plan {
	switch seldom := seldomKinds(); {
	case seed%4 == 0:
		return Draw(seed, longRounds)
	case seed%8 == 7:
		return drawAround(seed, []string{seldom[seed/8%uint64(len(seldom))]})
	}
	return DrawShort(seed)
}

// DrawShort returns a plan that starts close to a rare event. It has a small layout, and one round of overlapping steps. The event is
// among those, or has a second round if it is an episode. A last round shows whether the cluster still survives an ordinary episode.
func DrawShort(seed uint64) Plan {
	return drawAround(seed, append(rareKinds(), queryOutage, queryOutage, queryOutage))
}

// drawAround returns a short plan with one of some events.
func drawAround(seed uint64, events []string) Plan {
	r := rand.New(rand.NewPCG(seed, 2))
	event, _ := kindNamed(pick(r, events))
	p := Plan{Seed: seed, Layout: drawSmallLayout(r, func(l *Layout) bool { return event.fits(l) && (l.Asked || event.name != queryOutage) })}
	p.drawReaders()
	overlapping := slices.DeleteFunc(weighted(kinds(), &p.Layout), func(k kind) bool { return k.class == episode })
	var steps []Step
	for range 2 + r.IntN(7) {
		steps = append(steps, drawStep(r, pick(r, overlapping)))
	}
	rounds := [][]Step{steps, {{Kind: event.name, Seed: r.Uint32()}}}
	if event.class != episode {
		for range 2 {
			steps = slices.Insert(steps, r.IntN(len(steps)), drawStep(r, event))
		}
		rounds = [][]Step{steps}
	}
	if sequels := sequelKinds(&p.Layout); len(sequels) > 0 {
		rounds = append(rounds, []Step{{Kind: pick(r, sequels).name, Seed: r.Uint32()}})
	}
	focus := drawFocus(r, &p.Layout)
	for _, steps := range rounds {
		if p.Layout.Enrolled {
			steps = withEnrolment(r, &p.Layout, steps)
		}
		p.Rounds = append(p.Rounds, Round{Focus: focus, Steps: steps})
	}
	p.provokeAlarms()
	p.drawUplink()
	return p
}

// drawSmallLayout returns the one with fewer datacenters of two layouts that fit.
func drawSmallLayout(r *rand.Rand, fits func(*Layout) bool) Layout {
	var found []Layout
	for len(found) < 2 {
		if l := drawLayout(r); fits(&l) {
			found = append(found, l)
		}
	}
	return slices.MinFunc(found, func(a, b Layout) int { return len(a.Servers) - len(b.Servers) })
}
