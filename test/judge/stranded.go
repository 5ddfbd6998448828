package judge

import (
	"slices"
	"strings"
	"time"

	"consul.internal/httpapi/situation"
)

// This file checks a stated limit of G11, R1 and R3. If the only servers of two datacenters both get unknown addresses, they meet
// again after one "consul join -wan", which the status names.

const joinCommand = "consul join -wan ADDRESS"

// dialed returns the servers that others reach at their addresses.
func (w *world) dialed() []*machine {
	return w.where(func(m *machine) bool { return m.Server && !w.linked(m) })
}

// noteStranded marks all dialed servers if m has got its new address, and none of them can know that of another one. known are the
// members of m's WAN pool before it stopped.
func (w *world) noteStranded(m *machine, known []wanMember) {
	servers := w.dialed()
	findable := func(other *machine) bool {
		isKnown := other != m && slices.ContainsFunc(known, func(x wanMember) bool { return x.Addr == other.ip })
		return isKnown || other.movedIn != w.rounds || len(w.servers(other.DC)) > 1
	}
	if len(servers) < 2 || w.linked(m) || slices.ContainsFunc(servers, findable) {
		return
	}
	w.change(func() {
		for _, s := range servers {
			s.stranded = true
		}
	})
}

// joinStranded demands that the status of each stranded server names the command, and runs it once for each further datacenter. The
// model and settle then demand the recovery.
func (w *world) joinStranded() {
	servers := w.where(func(m *machine) bool { return m.stranded })
	if len(servers) == 0 {
		return
	}
	time.Sleep(lasting)
	for _, m := range servers {
		if len(w.notAlive(m.agent, servers)) == 0 {
			continue // another machine may have told it the addresses
		}
		found := faults(w.t.Context(), m.agent)
		if !slices.ContainsFunc(found, func(f situation.Finding) bool { return strings.Contains(f.Next, joinCommand) }) {
			w.abort(Status, "%s has lost the addresses of the other datacenters, but its status does not name %q: %v", m, joinCommand, found)
		}
	}
	for _, other := range w.notAlive(servers[0].agent, servers) {
		if err := w.join(servers[0], other); err != nil {
			w.abort(Return, "%s could not join %s at its new address: %v", servers[0], other, err)
		}
	}
	w.change(func() {
		for _, m := range w.machines {
			m.stranded = false
		}
	})
}
