package judge

import (
	"cmp"
	"slices"
	"time"

	"consul.internal/test/judge/model"
)

// This file reboots client agents and their servers together. A client agent leaves when its unit stops, and an agent that stays up
// can pass that leave on long after the return.

const (
	// leaveInFlight is how long a leader may still act on a leave after the agent has returned. It waits about half a second for the
	// agent's answer (docs/reference/cluster.md).
	leaveInFlight = time.Second
	// rumourLimit is how long the judge waits for an old leave. Agents exchange their member lists every 30 s.
	rumourLimit = 35 * time.Second
)

// leaveDuringRestarts reboots some machines of a datacenter two or three times.
func (w *world) leaveDuringRestarts() {
	w.focus = w.anyDatacenter()
	if w.layout.Enrolled && len(w.clients(w.focus)) == 1 {
		w.enrol() // an agent that stays up
	}
	w.commands.Wait()
	w.sleep(2, 4)
	for range 2 + w.random.IntN(2) {
		w.rebootTogether()
		w.joinAstray()
		w.checkAllStay()
	}
}

// some returns all machines with a chance of some quarters, and otherwise one of them.
func (w *world) some(ms []*machine, quarters int) []*machine {
	if w.random.IntN(4) < quarters {
		return ms
	}
	return []*machine{pick(w.random, ms)}
}

// rebootTogether lets client agents leave, and shuts servers down meanwhile. In most cases the servers return first.
func (w *world) rebootTogether() {
	pause := func(most ...time.Duration) { time.Sleep(between(w.random, 0, pick(w.random, most))) }
	var clients, servers []undo
	for _, m := range w.some(w.clients(w.focus), 1) {
		clients = append(clients, w.leave(m))
	}
	pause(300*time.Millisecond, time.Second, 6*time.Second)
	for _, m := range w.some(w.servers(w.focus), 3) {
		servers = append(servers, w.shutDown(m))
	}
	pause(2*time.Second, 8*time.Second)
	ends := slices.Concat(servers, clients)
	if w.random.IntN(4) == 0 {
		w.random.Shuffle(len(ends), func(i, j int) { ends[i], ends[j] = ends[j], ends[i] })
	}
	for _, end := range ends {
		pause(100*time.Millisecond, 2*time.Second)
		end()
	}
}

// checkAllStay waits until the agents of the focus reach their leader and are in the catalog. Each must then stay there (R5). The
// rule of package model would miss a short gap, because it gives a returning agent ten seconds.
func (w *world) checkAllStay() {
	machines, deadline := w.all(w.focus), w.now()+followLimit
	for _, m := range machines {
		w.by(Return, deadline, func() error { return w.takesWrites(m) })
	}
	time.Sleep(leaveInFlight)
	w.by(Addresses, deadline, func() (err error) {
		for _, m := range machines {
			err = cmp.Or(err, w.catalogHas(m))
		}
		return err
	})
	since := w.now()
	w.note("        all agents of %s have returned", w.focus)
	time.Sleep(rumourLimit)
	w.checkStayed(w.focus, since)
}

// checkStayed checks R5 for a time in which all agents of a datacenter have reached their leader. It reads every committed catalog, so
// it finds a gap that is too short for a query to meet.
func (w *world) checkStayed(dc model.Datacenter, since time.Duration) {
	machines := w.all(dc)
	w.mu.Lock()
	catalogs := w.record.Catalogs[dc]
	w.mu.Unlock()
	for _, c := range catalogs {
		for _, m := range machines {
			healthy := slices.ContainsFunc(c.Healthy[model.PresenceService], func(i model.Instance) bool { return i.Addr == m.Presence })
			if c.At > since && !healthy {
				w.abort(Promise(model.R5), "%s reaches its leader, but its service has left the answers at %s", m, model.Clock(c.At))
			}
		}
	}
}
