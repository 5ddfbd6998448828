package judge

import (
	"fmt"
	"net/http"
	"slices"
	"testing/synctest"

	"consul.internal/test/judge/model"
)

// undo ends a fault. A function that causes a fault returns nil if its machines are in use by another one.
type undo func()

// String returns the node name, for the timeline.
func (m *machine) String() string { return m.Name }

// begin counts a fault and writes it into the timeline. It returns an undo that does the same around end.
func (w *world) begin(kind, object string, end func()) undo {
	w.count(&w.counts.Faults, kind)
	w.note("FAULT   %s: %s", kind, object)
	return func() {
		w.note("REPAIR  %s: %s", kind, object)
		end()
	}
}

// take reserves machines for a fault, applies harm to each, and returns an undo that applies repair.
func (w *world) take(kind string, ms []*machine, harm, repair func(*machine)) undo {
	if slices.ContainsFunc(ms, func(m *machine) bool { return m.busy }) {
		return nil
	}
	end := w.begin(kind, fmt.Sprint(ms), func() {
		for _, m := range ms {
			repair(m)
			m.busy = false
		}
	})
	for _, m := range ms {
		m.busy = true
		harm(m)
	}
	return end
}

func (w *world) killed(kind string, ms ...*machine) undo {
	return w.take(kind+" killed", ms, func(m *machine) { w.kill(m, false) }, w.start)
}

func (w *world) frozen(kind string, ms ...*machine) undo {
	freeze := func(m *machine) {
		m.host.Freeze()
		w.change(func() { m.frozen, m.freezes = true, m.freezes+1 })
	}
	thaw := func(m *machine) {
		m.host.Thaw()
		w.change(func() { m.frozen, m.asleep = false, false })
	}
	return w.take(kind+" frozen", ms, freeze, thaw)
}

// outage takes a datacenter away from the others.
func (w *world) outage(dc model.Datacenter) undo {
	switch n := w.random.IntN(4); {
	case n == 0:
		return w.killed("datacenter", w.all(dc)...)
	case n == 1:
		return w.killed("datacenter's servers", w.servers(dc)...)
	case n == 2 || !several(w.layout):
		return w.frozen("datacenter", w.all(dc)...)
	}
	return w.cutOff("datacenter cut off", w.apart(w.all(dc)))
}

// isolated cuts one of three servers off from the other two.
func (w *world) isolated() undo {
	servers := w.servers(w.anyLarge())
	return w.cutOff("server cut off from its peers", sides{[]*machine{pick(w.random, servers)}, servers})
}

// revoked deletes the DNS token of an agent that has its own. The agent gets a new one after the episode.
func (w *world) revoked() undo {
	if w.layout.Enrolled { // the servers create a machine's token again
		m := w.anyClient()
		w.meanwhile("acl token delete", w.anyRunning(m.DC), remove(mayManageACLs, "/v1/acl/token/"+m.enrolled.Identity.Self.Accessors.DNS))
		return nil
	}
	m := pick(w.random, w.where(func(m *machine) bool { return m.OwnToken }))
	if !w.isToken(m.token) {
		return nil
	}
	w.try(w.t.Context(), pick(w.random, w.servers(w.primary)), http.MethodDelete, "/v1/acl/token/"+accessor(m.token), nil)
	synctest.Wait() // for watchCatalog
	if w.isToken(m.token) {
		return nil // another fault has kept the request from the leader
	}
	return w.begin("DNS token revoked", m.Name, func() {})
}

// allPorts is the port of a cut that drops everything.
const allPorts = 0

// cut is traffic that the network drops.
type cut struct {
	from, to *machine
	port     uint16
}

func cutsOf(from, to []*machine, port uint16) (cuts []cut) {
	for _, a := range from {
		for _, b := range to {
			if a != b {
				cuts = append(cuts, cut{a, b, port})
			}
		}
	}
	return cuts
}

// cutOff cuts two groups off from each other.
func (w *world) cutOff(kind string, s sides) undo {
	return w.drop(kind, fmt.Sprint(s.from, " | ", s.to), slices.Concat(cutsOf(s.from, s.to, allPorts), cutsOf(s.to, s.from, allPorts)))
}

func (w *world) cutOneWay(s sides) undo {
	return w.drop("cut in one direction", fmt.Sprint(s.from, " > ", s.to), cutsOf(s.from, s.to, allPorts))
}

func (w *world) cutPort(s sides, port uint16) undo {
	return w.drop(fmt.Sprintf("cut of port %d", port), fmt.Sprint(s.from, " > ", s.to), cutsOf(s.from, s.to, port))
}

func (w *world) drop(kind, object string, cuts []cut) undo {
	if len(cuts) == 0 {
		return nil
	}
	end := w.begin(kind, object, func() { w.countCuts(cuts, -1) })
	w.countCuts(cuts, 1)
	return end
}

// countCuts applies or removes cuts. Faults overlap, so a cut lasts until the last one has removed it.
func (w *world) countCuts(cuts []cut, delta int) {
	w.change(func() {
		for _, c := range cuts {
			w.cuts[c] += delta
			w.wire(c.from, c.to)
		}
	})
}

// wireAll wires a machine to all others, in both directions. The caller holds w.mu.
func (w *world) wireAll(m *machine) {
	for _, other := range w.machines {
		w.wire(m, other)
		w.wire(other, m)
	}
}

// wire gives the way between two machines its path and its cuts. The caller holds w.mu.
func (w *world) wire(from, to *machine) {
	if from == to {
		return
	}
	for _, a := range from.addresses() {
		for _, b := range to.addresses() {
			rule := w.paths[from.placeOf(a)][to.placeOf(b)]
			rule.Cut = w.cuts[cut{from, to, allPorts}] > 0
			w.net.SetRule(a, b, rule)
			for _, port := range []uint16{serverPort, lanPort, wanPort} {
				if w.cuts[cut{from, to, port}] > 0 {
					w.net.CutPort(a, b, port)
				} else {
					w.net.HealPort(a, b, port)
				}
			}
		}
	}
}

// placeOf returns the datacenter in whose LAN one of the machine's addresses is.
func (m *machine) placeOf(addr string) model.Datacenter {
	if m.runsAs != nil && addr == m.ip {
		return m.runsAs.DC
	}
	return m.DC
}

// addresses returns those that the cuts of a machine apply to.
func (m *machine) addresses() []string { return append([]string{m.ip}, m.beside...) }
