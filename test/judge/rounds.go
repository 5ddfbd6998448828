package judge

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"testing/synctest"
	"time"

	"consul.internal/test/judge/model"
)

// warmUp is the time before the first fault, in which the agents learn the regular names.
const warmUp = 10 * time.Second

// repair is the end of a fault, at a time.
type repair struct {
	at  time.Duration
	end undo
}

// play runs the steps of a round, and repairs their faults.
func (w *world) play(round Round) {
	w.roundBegan, w.focus = w.now(), round.Focus
	clear(w.weakened[:])
	clear(w.removed[:])
	clear(w.moved[:])
	clear(w.departed[:])
	var due []repair
	until := func(at time.Duration) {
		slices.SortStableFunc(due, func(a, b repair) int { return cmp.Compare(a.at, b.at) })
		for ; len(due) > 0 && due[0].at <= at; due = due[1:] {
			time.Sleep(due[0].at - w.now())
			due[0].end()
		}
	}
	for _, step := range round.Steps {
		begins := w.now() + milliseconds(step.After)
		until(begins)
		time.Sleep(begins - w.now())
		k, _ := kindNamed(step.Kind) // ReadPlan has checked it
		w.random = rand.New(rand.NewPCG(w.opts.Plan.Seed, uint64(step.Seed)))
		before := w.eventCount()
		if end := k.run(w); end != nil {
			due = append(due, repair{w.now() + milliseconds(step.Lasts), end})
		}
		if synctest.Wait(); w.eventCount() > before { // a command in the background has written its line by now
			w.counts.Steps[step.Kind]++
		} else {
			w.note("        the step %q has found nothing to act on", step.Kind)
		}
		w.checkRootAtHome()
	}
	until(w.now() + time.Hour)
	w.commands.Wait()
	w.joinStranded()
	w.joinAstray()
}

func (w *world) eventCount() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.events)
}

// sleep waits for a random number of seconds.
func (w *world) sleep(least, most time.Duration) {
	time.Sleep(between(w.random, least*time.Second, most*time.Second))
}

// anyDatacenter returns the focus of the round in most cases.
func (w *world) anyDatacenter() model.Datacenter {
	if w.random.IntN(4) > 0 {
		return w.focus
	}
	return model.Datacenter(w.random.IntN(len(w.layout.Servers)))
}

// anyLarge returns a datacenter with three servers.
func (w *world) anyLarge() model.Datacenter {
	if w.layout.Servers[w.focus] > 1 {
		return w.focus
	}
	return pick(w.random, w.layout.large())
}

func (w *world) anyServer() *machine  { return pick(w.random, w.servers(w.anyDatacenter())) }
func (w *world) anyClient() *machine  { return pick(w.random, w.clients(w.anyDatacenter())) }
func (w *world) anyMachine() *machine { return pick(w.random, w.all(w.anyDatacenter())) }

// anyRunning returns a machine of a datacenter at which an operator can type, if there is one.
func (w *world) anyRunning(dc model.Datacenter) *machine {
	if free := w.where(func(m *machine) bool { return m.DC == dc && !m.busy }); len(free) > 0 {
		return pick(w.random, free)
	}
	return w.all(dc)[0]
}

func (w *world) others(ms []*machine) []*machine {
	return w.where(func(m *machine) bool { return !slices.Contains(ms, m) })
}

// anyGroup returns a machine, a datacenter, its servers or its clients, or a random set of machines.
func (w *world) anyGroup() []*machine {
	dc := w.anyDatacenter()
	return pick(w.random, [][]*machine{
		{w.anyMachine()}, w.all(dc), w.servers(dc), w.clients(dc),
		w.where(func(*machine) bool { return w.random.IntN(2) == 0 }),
	})
}

// sides is two groups of machines that have none in common.
type sides struct{ from, to []*machine }

// apart returns the sides of some machines and of all others.
func (w *world) apart(ms []*machine) sides { return sides{ms, w.others(ms)} }

func (w *world) twoGroups() sides {
	s := w.apart(w.anyGroup())
	if w.random.IntN(2) == 0 {
		s.to = slices.DeleteFunc(w.anyGroup(), func(m *machine) bool { return slices.Contains(s.from, m) })
	}
	if w.random.IntN(2) == 0 {
		return sides{s.to, s.from}
	}
	return s
}
