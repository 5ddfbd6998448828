package judge

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"testing/synctest"
	"time"

	"consul.internal/store"
)

// This file has the recoveries with peers.json after which a datacenter has one history (docs/guides/recovery.md). The writers go on
// during them, so the ledger shows any lost write. rivals.go has the recoveries that make a second history.

const (
	// peersWait is how long raft waits at a start with peers.json, in which the server looks for a live cluster.
	peersWait = 5 * time.Second

	peersFile, refusedPeersFile = "raft/peers.json", "raft/peers.json.refused"
)

// beginRecovery returns the servers of a large datacenter in a random order, and the permit that a peers.json gives.
func (w *world) beginRecovery() ([]*machine, *permit) {
	w.commands.Wait()
	servers := w.shuffledServers()
	// putMinorityBack expects an image to give way by itself, which it need not do for a history that was recovered since.
	w.images = slices.DeleteFunc(w.images, func(i image) bool { return i.of.DC == w.focus })
	return servers, w.permitAlarms(w.focus)
}

// recoverAt is "consul operator raft recover" on a stopped server. The file lists the servers of keep, at their present addresses.
func (w *world) recoverAt(m *machine, keep ...*machine) {
	m.closing.Wait()
	w.note("COMMAND raft recover at %s: keep %v", m, keep)
	w.count(&w.counts.Commands, "raft recover")
	r, err := store.OpenRecovery(w.dataDir(m))
	if err != nil {
		w.abort(Progress, "raft recover fails at %s: %v", m, err)
	}
	var peers []store.Peer
	for _, s := range keep {
		peers = append(peers, store.Peer{ID: s.id(), Address: fmt.Sprintf("%s:%d", s.ip, serverPort)})
	}
	if err := errors.Join(r.Write(peers), r.Close()); err != nil {
		w.abort(Progress, "raft recover fails at %s: %v", m, err)
	}
	w.onDisk(os.Chtimes(r.Path(), time.Time{}, m.wallClock())) // the kernel has used the real time
}

// recoveredTakesWrites checks G11 for a server that has just started with peers.json.
func (w *world) recoveredTakesWrites(m *machine) {
	w.by(G11, w.now()+peersWait+recoveryLimit, func() error { return w.takesWrites(m) })
}

// awaitWholeLog returns at an instant at which a server's log has all entries of some others, which may then be lost.
func (w *world) awaitWholeLog(m *machine, others ...*machine) {
	end := func(s *machine) (term, index int) {
		stats := s.agent.Store.Stats()
		term, _ = strconv.Atoi(stats["last_log_term"]) // 0 without raft
		index, _ = strconv.Atoi(stats["last_log_index"])
		return term, index
	}
	w.await(func() error {
		synctest.Wait()
		term, index := end(m)
		for _, s := range others {
			if t, i := end(s); t != term || i > index {
				return fmt.Errorf("the log of %s ends at %d in term %d, and that of %s at %d in term %d", m, index, term, s, i, t)
			}
		}
		return nil
	})
}

// lose kills some servers, and returns the undo of each.
func (w *world) lose(servers ...*machine) (revive []undo) {
	for _, m := range servers {
		revive = append(revive, w.killed("server", m))
	}
	return revive
}

// endRecovery checks that all servers hold the history of a mark and vote, and that the agents follow them.
func (w *world) endRecovery(p *permit, kept mark) {
	deadline := w.now() + recoveryLimit
	w.by(G5, deadline, kept.isAtAllServers)
	for _, m := range w.servers(p.dc) {
		m.forked.Store(false)
		w.by(G11, deadline, func() error { return w.takesWrites(m) })
		if w.hasFile(m, peersFile) || w.hasFile(m, refusedPeersFile) {
			w.abort(G16, "%s has kept its peers.json, which would act at a later start", m)
		}
	}
	w.by(G11, deadline+recoveryLimit, w.allVote) // a server must join, and then be stable for 10 s
	w.by(Return, w.now()+followLimit, kept.isInAllAnswers)
	p.end()
	w.confirmRollback()
	kept.remove()
	w.change(func() { w.ledger.open = true })
}

// loseMajority loses two of three servers, and recovers the third. None, one or both of the lost servers return with their data, which
// are no newer than the survivor's. Empty servers replace the others.
func (w *world) loseMajority() {
	servers, p := w.beginRecovery()
	survivor, lost := servers[0], servers[1:]
	kept := w.writeMark("only", survivor)
	w.awaitWholeLog(survivor, lost...)
	revive := w.lose(lost...)
	w.sleep(0, 12)
	start := w.killed("server", survivor)
	w.recoverAt(survivor, survivor)
	start()
	w.recoveredTakesWrites(survivor)
	w.sleep(0, 12)
	for _, m := range lost[w.random.IntN(3):] {
		w.erase(m)
	}
	for _, end := range revive {
		end()
	}
	w.endRecovery(p, kept)
}

// recoverTwo recovers two servers after the loss of the third. One is a deposed leader with a write that was never acknowledged.
// It gets the later peers.json, and restarts while it waits for the other server. The other server's log must lead.
func (w *world) recoverTwo() {
	servers, p := w.beginRecovery()
	deposed, newer, lost := servers[0], servers[1], servers[2]
	heal := w.depose(deposed, put(mayAll, registerPath, w.newMark("unacknowledged", deposed).registration()))
	kept := w.writeMark("newer", newer)
	w.sleep(0, 3)
	w.awaitWholeLog(newer, lost)
	revive := w.lose(servers...)
	heal()
	deposed.forked.Store(true) // a recovery applies the whole log
	for _, m := range []*machine{newer, deposed} {
		w.sleep(1, 3)
		w.recoverAt(m, deposed, newer)
	}
	revive[0]()
	w.sleep(1, 12)
	w.killed("server", deposed)()
	w.sleep(0, 8)
	revive[1]()
	w.recoveredTakesWrites(newer)
	w.by(G5, w.now()+recoveryLimit, func() error { return kept.isAt(deposed, newer) })
	w.erase(lost)
	revive[2]()
	w.endRecovery(p, kept)
}

// recoverAll gives all servers a peers.json with their new addresses, as Consul's manual advises after a move. The servers of a site
// that others dial keep their addresses, or one of them does, because those sites could not find them otherwise.
func (w *world) recoverAll() {
	servers, p := w.beginRecovery()
	moving := servers
	if linked(w.layout) {
		moving = nil
	} else if w.layout.Enrolled { // an extra machine may be a branch
		moving = servers[1:]
	}
	kept := w.writeMark("only", servers[0])
	revive := w.lose(servers...)
	for _, m := range moving {
		m.closing.Wait()
		w.newAddress(m)
		w.plugIn(m)
		w.moved[m.DC], m.movedIn = true, w.rounds
	}
	for _, m := range servers {
		w.recoverAt(m, w.servers(m.DC)...)
	}
	for _, start := range revive {
		w.sleep(0, 3)
		start()
	}
	w.recoveredTakesWrites(servers[0])
	w.by(G5, w.now()+recoveryLimit, kept.isAtAllServers)
	w.endRecovery(p, w.writeMark("moved", servers[0]))
}

// abandonRecovery writes peers.json on one server, but the other two go on without it. When that server starts, it must cancel the
// recovery and follow them.
func (w *world) abandonRecovery() {
	servers, p := w.beginRecovery()
	m, live := servers[0], servers[1:]
	var revive []undo
	if w.random.IntN(2) == 0 { // they had seemed lost
		revive = w.lose(live...)
	}
	start := w.killed("server", m)
	w.recoverAt(m, m)
	for _, end := range revive {
		w.sleep(0, 3)
		end()
	}
	w.majorityTakesWrites(live[0])
	kept := w.writeMark("live", live[0])
	w.sleep(0, pick(w.random, []time.Duration{3, 40}))
	start()
	time.Sleep(peersWait)
	w.endRecovery(p, kept)
}
