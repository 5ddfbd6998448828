package judge

import (
	"context"
	"os"
	"path/filepath"
	"time"
)

// This file gives servers the data directory of release 0.5.0, which has no raft/lineage. With a compacted log, such a server knows
// nothing about its early entries.

// shortLog makes each snapshot compact the log. With the default, no plan has enough entries for that.
const shortLog = "raft_trailing_logs = 20"

// upgraded stops a server. The undo starts it without its lineage.
func (w *world) upgraded(m *machine) undo {
	return w.take("server upgraded", []*machine{m}, func(m *machine) { w.kill(m, false) }, func(m *machine) {
		m.closing.Wait()
		w.onDisk(os.RemoveAll(filepath.Join(w.dataDir(m), "raft", "lineage")))
		w.start(m)
	})
}

// leadAfterUpgrade upgrades three servers. One of them loses the tail of its log, restarts, and leads while an empty server is added.
// No server takes a snapshot meanwhile, so the new server gets one from before the upgrade.
func (w *world) leadAfterUpgrade() {
	servers := w.shuffledServers()
	m, replaced := servers[0], servers[1]
	w.change(func() { w.rareSnapshots = true })
	defer w.change(func() { w.rareSnapshots = false })
	for _, s := range servers {
		w.await(func() error { return s.agent.Store.Snapshot(w.t.Context()) })
		w.upgraded(s)()
		w.majorityTakesWrites(s)
	}
	w.depose(m, put(mayAll, "/v1/kv/probe", nil))()
	w.majorityTakesWrites(m)
	w.sleep(1, 2)
	w.killed("server", m)()
	w.makeLeader(m)
	w.begin("server replaced", replaced.Name, nil)
	w.wipe(replaced)
	w.start(replaced)
	w.by(G11, w.now()+2*recoveryLimit, w.allVote)
}

// depose makes a server the leader, cuts it off from its peers, and lets it append a write that it cannot commit. It returns when
// the other servers take writes. The undo ends the cut.
func (w *world) depose(m *machine, unacknowledged call) undo {
	w.makeLeader(m)
	heal := w.cutOff("leader cut off from its peers", sides{[]*machine{m}, w.servers(m.DC)})
	ctx, cancel := context.WithTimeout(w.t.Context(), time.Second)
	defer cancel()
	if _, err := w.send(ctx, m, unacknowledged); err == nil {
		w.abort(G5, "%s has acknowledged a write without its peers", m)
	}
	w.majorityTakesWrites(w.peersOf(m)[0])
	return heal
}

// peersOf returns the other servers of a server's datacenter.
func (w *world) peersOf(m *machine) []*machine {
	return w.where(func(s *machine) bool { return s.Server && s.DC == m.DC && s != m })
}
