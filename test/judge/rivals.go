package judge

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing/synctest"
	"time"

	"consul.internal/test/lab"
)

// This file has the recoveries that make a second history (G16). The side that the operator gives up acknowledges only a mark, so the
// ledger is closed while that side can lead.

const (
	giveWayPath = "/v1/operator/raft/give-way"
	// commitSaved is the time after which the disks of all servers show an entry as committed. A recovered leader may overwrite
	// later entries (docs/internals/old-disks.md).
	commitSaved = 3 * time.Second
)

// giveWay is "consul operator raft give-way" on the server of a mark, which must have kept its history until then.
func (w *world) giveWay(p *permit, dropped, kept mark) {
	m := dropped.server
	w.insist("give-way -dry-run", m, put(mayOperate, giveWayPath+"?dry-run", nil))
	w.sleep(1, 3)
	w.by(G16, w.now(), func() error { return dropped.isAt(m) })
	p.mayGiveWay(m)
	w.insist("give-way", m, put(mayOperate, giveWayPath, nil))
	w.by(G11, w.now()+recoveryLimit, func() error { return kept.isAt(m) })
	w.collectHistory(m, dropped, true)
}

// returnWithNewerData recovers a server that lacks a write of the two lost ones. One of those returns with its data. It must keep
// them until the operator's command, and the recovered server must take writes meanwhile.
func (w *world) returnWithNewerData() {
	servers, p := w.beginRecovery()
	survivor, returning, lost := servers[0], servers[1], servers[2]
	w.closeLedger()
	w.awaitWholeLog(survivor, returning, lost)
	returning.forked.Store(true)
	lost.forked.Store(true)
	start := w.killed("server", survivor)
	dropped := w.writeMark("lost", returning)
	time.Sleep(commitSaved)
	revive := w.lose(returning, lost)
	w.recoverAt(survivor, survivor)
	start()
	w.recoveredTakesWrites(survivor)
	kept := w.writeMark("recovered", survivor)
	revive[0]()
	w.sleep(10, 25)
	w.majorityTakesWrites(survivor)
	w.giveWay(p, dropped, kept)
	w.erase(lost)
	revive[1]()
	w.endRecovery(p, kept)
}

// recoverBesideMajority lets a recovered server lead while the other two cannot object: they are cut off from it, or boot later
// after a power cut. Both sides have written when they meet, so both must stop until the operator's command.
func (w *world) recoverBesideMajority() {
	servers, p := w.beginRecovery()
	m, majority := servers[0], servers[1:]
	w.closeLedger()
	start := w.killed("server", m)
	w.recoverAt(m, m)
	m.forked.Store(true)
	kept := w.writeMark("first", majority[0])
	time.Sleep(commitSaved)
	var meet undo
	if w.random.IntN(2) == 0 && w.copies[m.DC] { // without copies, a restarted server needs the primary to check the writer's token
		meet = w.cutOff("recovered server cut off", w.apart([]*machine{m}))
	} else {
		meet = w.killed("server", majority...)
	}
	start()
	w.recoveredTakesWrites(m)
	dropped := w.writeMark("recovered", m)
	w.sleep(1, 10)
	meet()
	bothHaveStopped := func() error {
		for _, s := range []*machine{m, majority[0]} {
			if w.takesWrites(s) == nil {
				return fmt.Errorf("%s takes writes, although it has met another history and neither provably stays", s)
			}
		}
		return nil
	}
	w.by(G16, w.now()+followLimit, bothHaveStopped)
	w.sleep(5, 20)
	w.by(G16, w.now(), bothHaveStopped)
	w.giveWay(p, dropped, kept)
	w.endRecovery(p, kept)
}

// drill recovers a copy of a server on another machine, and switches it off in the end. The cluster must keep its data and take
// writes, and the copy must not lead. In some cases the copy has no network at first, or its original is off.
func (w *world) drill() {
	servers, p := w.beginRecovery()
	original, live := servers[0], servers[1]
	twin := w.copyServer(original)
	w.recoverAt(twin, original)
	kept := w.writeMark("live", live)
	w.sleep(0, 5)
	revive, connect := func() {}, func() {}
	if w.random.IntN(4) == 0 {
		revive = w.killed("server", original)
		w.sleep(0, 12)
		w.majorityTakesWrites(live)
	}
	isolated := w.random.IntN(2) == 0
	if isolated {
		connect = w.unplug(twin)
	}
	switchOff := w.take("copy of a server switched on", []*machine{twin}, func(m *machine) { w.onDisk(w.startAside(m)) }, w.stopAside)
	twin.agent.branch = live.agent.branch
	if isolated {
		w.by(G11, w.now()+peersWait+recoveryLimit, func() error { return leads(twin) })
		w.sleep(1, 10)
		w.closeLedger() // the copy acknowledges writes until it has met the cluster
		connect()
		w.by(G16, w.now()+followLimit, func() error { return w.takesNoOwnWrites(twin, live) })
	} else {
		w.by(G16, w.now()+2*peersWait, func() error {
			if !w.hasFile(twin, refusedPeersFile) {
				return fmt.Errorf("%s has not refused its peers.json beside a live cluster", twin)
			}
			return nil
		})
	}
	w.sleep(10, 25)
	w.by(G16, w.now(), func() error { return kept.isAt(live) })
	w.majorityTakesWrites(live)
	w.by(G16, w.now(), func() error { return w.takesNoOwnWrites(twin, live) })
	switchOff()
	revive()
	w.endRecovery(p, kept)
}

// copyServer returns a machine at another address with the disk and the configuration of a running server.
func (w *world) copyServer(m *machine) *machine {
	twin := w.newAside(fmt.Sprintf("%s-copy%d", m.Name, w.rounds), m)
	w.begin("server copied", fmt.Sprintf("%s to %s", m, twin.ip), nil)
	synctest.Wait()
	to := w.imagedDirs(twin)
	for i, from := range w.imagedDirs(m) {
		w.onDisk(lab.CopyDisk(from, to[i]))
	}
	paths := strings.NewReplacer("-data-dir="+w.dataDir(m), "-data-dir="+w.dataDir(twin), w.identityDir(m), w.identityDir(twin))
	for _, arg := range w.arguments(m) {
		twin.args = append(twin.args, paths.Replace(arg))
	}
	twin.clockError.Store(m.clockError.Load())
	return twin
}

// unplug cuts a machine beside the layout off from all others.
func (w *world) unplug(m *machine) undo {
	others := slices.DeleteFunc(slices.Concat(w.machines, w.beside), func(o *machine) bool { return o == m })
	for _, o := range others {
		w.net.Cut(m.ip, o.ip)
	}
	return w.begin("machine unplugged", m.Name, func() {
		for _, o := range others {
			w.net.Heal(m.ip, o.ip)
		}
	})
}

// takesNoOwnWrites returns an error if a copy acknowledges a write that it has not forwarded to the live cluster.
func (w *world) takesNoOwnWrites(twin, live *machine) error {
	const path = "/v1/kv/drill"
	value := []byte(w.now().String())
	ctx, cancel := context.WithTimeout(w.t.Context(), writeLimit)
	defer cancel()
	if _, err := w.operate(ctx, twin, http.MethodPut, path, value); err != nil {
		return nil
	}
	if got, err := w.operate(w.t.Context(), live, http.MethodGet, path+"?raw&consistent", nil); !slices.Equal(got, value) {
		return fmt.Errorf("%s has acknowledged the value %q, but %s has %q (%v)", twin, value, live, got, err)
	}
	return nil
}
