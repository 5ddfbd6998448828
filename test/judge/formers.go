package judge

import (
	"fmt"
	"slices"
	"strings"

	"consul.internal/test/judge/model"
)

// This file has the former servers: those that were revoked, or whose site was rebuilt. They keep their disks.

// former is a server that has been taken away. Like an extra machine, it shares the cuts of its successor.
type former struct {
	*machine
	since, ranIn int // rounds
}

// retire takes the stopped server of m away, and leaves m a machine with a new name, a new address and an empty disk.
func (w *world) retire(m *machine) *former {
	f := w.keepDisk(m)
	f.nic.Store(m.nic.Load())
	w.newAddress(m)
	w.plugIn(m)
	w.placeBeside(f.machine, m)
	return f
}

// retireKeepingAddress is retire, but the former server gets the new address.
func (w *world) retireKeepingAddress(m *machine) *former {
	f := w.keepDisk(m)
	w.newAddress(f.machine)
	w.placeBeside(f.machine, m)
	return f
}

func (w *world) keepDisk(m *machine) *former {
	m.closing.Wait()
	w.rescueReports(m)
	f := &former{&machine{Agent: m.Agent, node: m.node, home: m.home}, w.rounds, w.rounds}
	f.Name, f.args = "former "+m.home, slices.DeleteFunc(slices.Clone(m.args), func(arg string) bool { return strings.HasPrefix(arg, "-restore=") })
	w.enrolment.formers = append(w.enrolment.formers, f)
	w.change(func() {
		m.resets++
		m.disks++
		m.home = fmt.Sprintf("%s-%d", m.Name, m.disks)
		m.node, m.enrolled, m.revoked, m.dnsSecret = m.home, nil, false, ""
	})
	return f
}

// formerSwitchedOn starts a former server, and all others of its site that were taken away in the same round.
func (w *world) formerSwitchedOn() undo {
	if len(w.enrolment.formers) == 0 {
		return nil
	}
	one := pick(w.random, w.enrolment.formers)
	return w.switchOn(w.formersOf(one.DC, one.since))
}

// formersOf returns the servers that a site has lost in a round, for a step that may switch them on.
func (w *world) formersOf(dc model.Datacenter, round int) (found []*machine) {
	for _, f := range w.enrolment.formers {
		if f.DC == dc && f.since == round {
			f.ranIn, found = w.rounds, append(found, f.machine)
		}
	}
	return found
}

func (w *world) switchOn(formers []*machine) undo {
	return w.take("former server switched on", formers, func(m *machine) { w.onDisk(w.startAside(m)) }, w.stopAside)
}

// formersAreLockedOut returns an error while the certificate or a token of a former server works that has run in the last two rounds.
func (w *world) formersAreLockedOut() error {
	for _, f := range w.enrolment.formers {
		if f.ranIn < w.rounds-1 {
			continue
		}
		sites := w.layout.trusted()
		if w.layout.isBranch(f.DC) {
			sites = []model.Datacenter{f.DC, w.layout.Hub}
		}
		if err := w.worksNowhere(f.machine, sites); err != nil {
			return err
		}
	}
	return nil
}
