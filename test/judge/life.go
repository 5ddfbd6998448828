package judge

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"consul.internal/internal/sleep"
	"consul.internal/test/judge/model"
)

// This file has the planned work on servers: reboots, replacements, and a long time without power.

// despiteFault gives a command, which a fault hits in half of the cases, and then repeats it until it succeeds.
func (w *world) despiteFault(try func() error) {
	if w.random.IntN(2) == 0 {
		var err error
		end := w.anyFault()
		w.sleep(0, 2)
		w.commands.Go(func() { err = try() })
		w.sleep(0, 3)
		end()
		if w.commands.Wait(); err == nil {
			return
		}
	}
	w.await(try)
}

// shutDown stops a machine as its unit does, or in some cases by pulling the plug.
func (w *world) shutDown(m *machine) undo {
	if w.random.IntN(3) == 0 {
		return w.crashed(m)
	}
	return w.take("machine shut down", []*machine{m}, func(m *machine) {
		m.agent.AnnounceRestart(w.t.Context())
		w.change(func() { m.announced = w.now() })
		w.kill(m, false)
	}, w.start)
}

// majorityTakesWrites checks G11 while one of three servers is down.
func (w *world) majorityTakesWrites(at *machine) {
	w.by(G11, w.now()+recoveryLimit, func() error { return w.takesWrites(at) })
}

// shuffledServers returns the servers of a large datacenter, which becomes the focus of the round.
func (w *world) shuffledServers() []*machine {
	w.focus = w.anyLarge()
	servers := w.servers(w.focus)
	w.random.Shuffle(len(servers), func(i, j int) { servers[i], servers[j] = servers[j], servers[i] })
	return servers
}

// rebootInTurn reboots three servers one after the other. Two of them run at all times, so they must take writes.
func (w *world) rebootInTurn() {
	servers := w.shuffledServers()
	for i, m := range servers {
		end := w.shutDown(m)
		w.majorityTakesWrites(servers[(i+1)%len(servers)])
		w.sleep(2, 14)
		end()
		w.sleep(0, 8)
	}
}

// restartMajority shuts three servers down one after the other. Any two of them must then elect a leader.
func (w *world) restartMajority() {
	servers := w.shuffledServers()
	var ends []undo
	for _, m := range servers {
		ends = append(ends, w.shutDown(m))
		w.sleep(1, 12)
	}
	order := w.random.Perm(len(servers))
	ends[order[0]]()
	ends[order[1]]()
	w.majorityTakesWrites(servers[order[0]])
	ends[order[2]]()
}

// addServer enrols the spare machine of a site, and waits for its vote.
func (w *world) addServer(dc model.Datacenter) {
	spare := w.machines[slices.IndexFunc(w.machines, func(m *machine) bool { return m.DC == dc && m.spare.Load() })]
	w.admit(spare, w.despiteFault)
	defer w.confirmClaims()()                     // the site may have missed a new root when it enrolled the server
	w.by(G11, w.now()+2*recoveryLimit, w.allVote) // the server must join, and then be stable for 10 s
}

// revoking returns an attempt to revoke a server, through another one.
func (w *world) revoking(m *machine) func() error {
	at := pick(w.random, w.where(func(s *machine) bool { return s.DC == m.DC && s.Server && s != m && !s.busy }))
	w.change(func() { m.departing, m.revoked = true, true })
	w.changesServers(m.DC.String())
	return func() error {
		_, err := w.order(w.t.Context(), "revoke a server", at, put(mayEnrol, "/v1/enrolment/revoke", object{"Node": m.node}))
		return err
	}
}

// revokeServer revokes a server, which runs on for some seconds, and takes it away.
func (w *world) revokeServer(m *machine) {
	w.despiteFault(w.revoking(m))
	w.sleep(0, 5)
	w.kill(m, false)
	w.retire(m)
	w.change(func() { m.spare.Store(true) })
}

// replaceServer gives a server a successor with another name and address.
func (w *world) replaceServer(m *machine) {
	if len(w.servers(m.DC)) > 1 && w.random.IntN(2) == 0 {
		w.revokeServer(m)
		w.addServer(m.DC)
		return
	}
	w.addServer(m.DC)
	w.sleep(0, 5)
	w.revokeServer(m)
}

// replaceAllServers replaces the servers of a site one by one. The files of the other machines then name none of its servers, so
// some of them restart.
func (w *world) replaceAllServers() {
	w.focus = w.anyDatacenter()
	if w.hasLinks() && w.random.IntN(2) == 0 {
		w.focus = w.layout.Hub
	}
	for _, m := range w.servers(w.focus) {
		w.replaceServer(m)
	}
	defer w.confirmClaims()()
	w.by(Return, w.now()+poolLimit, w.allHaveReturned)
	for _, m := range w.where(func(m *machine) bool { return m.DC != w.focus == m.Server && w.random.IntN(2) == 0 }) {
		w.shutDown(m)()
	}
	w.by(Return, w.now()+followLimit, w.allHaveReturned)
}

// revokeBesideDead revokes one of three servers while another one is down. Whether the command succeeds or is refused, it must not
// take the healthy majority away.
func (w *world) revokeBesideDead() {
	servers := w.shuffledServers()
	revive := w.shutDown(servers[0])
	w.sleep(3, 12)
	_ = w.revoking(servers[1])()
	w.sleep(2, 5)
	w.majorityTakesWrites(servers[2])
	revive()
	w.by(G11, w.now()+2*recoveryLimit, func() error {
		if !slices.Contains(servers[2].voters(), servers[0].id()) {
			return fmt.Errorf("%s has returned, and has no vote", servers[0])
		}
		return nil
	})
	w.revokeServer(servers[1])
	w.addServer(w.focus)
}

// switchAllOff leaves all machines without power until their certificates have expired. In half of the cases a client agent goes
// first, and misses a new root.
func (w *world) switchAllOff() {
	w.commands.Wait()
	var ends []undo
	if w.random.IntN(2) == 0 {
		ends = append(ends, w.shutDown(w.anyClient()))
		w.replaceRoot()
		w.sleep(1, 10)
		w.commands.Wait()
	}
	w.powerOff(ends, 100, 500)
	w.by(Return, w.now()+followLimit, w.allHaveReturned)
}

// powerOff leaves all machines without power for some days, and starts them again. ends starts those that are off already.
func (w *world) powerOff(ends []undo, leastDays, mostDays time.Duration) {
	w.closeLedger()
	extras := w.runningExtras()
	w.stopExtras()
	for _, m := range w.where(func(m *machine) bool { return !m.busy }) {
		ends = append(ends, w.killed("machine", m))
	}
	off := between(w.random, leastDays, mostDays) * 24 * time.Hour
	w.note("FAULT   all machines are off for %v", off)
	w.timeOff += off
	w.powerAt.Store(int64(w.now() + off))
	time.Sleep(off)
	for _, i := range w.random.Perm(len(ends)) {
		ends[i]()
		w.sleep(0, 1)
	}
	for _, x := range extras {
		w.onDisk(w.startAside(x.machine))
	}
	w.change(func() { w.ledger.open = true })
}

// rest is sleep.For for the judge's loops, which would take hours of real time to run through the months of switchAllOff.
func (w *world) rest(ctx context.Context, d time.Duration) bool {
	return sleep.For(ctx, max(d, time.Duration(w.powerAt.Load())-w.now()))
}

// allHaveReturned returns an error unless each machine gives current answers for the names of all sites.
func (w *world) allHaveReturned() error {
	for _, m := range w.active() {
		for dc := range w.layout.datacenters() {
			server := w.servers(dc)[0]
			if err := resolves(m, server.node+".node."+dc.String(), server); err != nil {
				return err
			}
		}
	}
	return nil
}

// resolves returns an error unless an agent gives the address of a machine as its current answer for a name below the domain.
func resolves(m *machine, name string, want *machine) error {
	a := model.Answer{Name: &model.Name{Text: name + ".consul."}}
	if err := dig(m.agent, &a); err != nil || a.Stale || !slices.Contains(a.Addrs, *want.nic.Load()) {
		return errors.Join(fmt.Errorf("%s answers %s with %v", m, a.Name.Text, &a), err)
	}
	return nil
}
