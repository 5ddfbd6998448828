package judge

import (
	"fmt"
	"slices"
	"time"

	"consul.internal/test/judge/model"
)

// This file has the wall clocks of the servers. A wrong clock shows in the times of log entries and of peers.json. All other code
// reads the time of the bubble, so certificates and tokens do not notice it.

// wallClock returns the time that a machine's clock shows.
func (m *machine) wallClock() time.Time { return time.Now().Add(time.Duration(m.clockError.Load())) }

// setClock lets a machine's clock jump, so that it is wrong by some time from now on.
func (w *world) setClock(m *machine, wrongBy time.Duration) {
	w.begin("clock jumps", fmt.Sprintf("%s is now wrong by %v", m, wrongBy), nil)
	m.clockError.Store(int64(wrongBy))
}

// anyClockError returns a time from a minute to ten hours.
func (w *world) anyClockError() time.Duration {
	return between(w.random, time.Minute, pick(w.random, []time.Duration{30 * time.Minute, 10 * time.Hour})).Round(time.Second)
}

// jumpClock makes the clock of a server fast or slow, or corrects it. It prefers the leader, whose clock stamps the entries.
func (w *world) jumpClock() {
	m := w.anyServer()
	if leader := w.leaderOf(m.DC); leader != nil && w.random.IntN(2) == 0 {
		m = leader
	}
	if m.clockError.Load() != 0 && w.random.IntN(2) == 0 {
		w.setClock(m, 0)
		return
	}
	w.setClock(m, w.anyClockError()*pick(w.random, []time.Duration{-1, 1}))
}

// leaderOf returns a running server that leads a datacenter, or nil.
func (w *world) leaderOf(dc model.Datacenter) *machine {
	servers := w.servers(dc)
	i := slices.IndexFunc(servers, func(m *machine) bool {
		agent := w.running(m)
		return agent != nil && agent.Store.IsLeader()
	})
	if i < 0 {
		return nil
	}
	return servers[i]
}

// correctClock sets the fast clock of a leader back while a follower is off. A restore or a change of members follows in the same
// term. The follower's last entry then looks younger than that later entry, but there is only one history.
func (w *world) correctClock() {
	servers := w.shuffledServers()
	leader, follower := servers[0], servers[1]
	w.makeLeader(leader)
	w.setClock(leader, 15*time.Minute+w.anyClockError())
	w.majorityTakesWrites(leader)
	w.sleep(1, 3)
	revive := w.killed("server", follower)
	w.setClock(leader, 0)
	if w.random.IntN(2) == 0 {
		w.change(func() { w.ledger.restored[leader.DC] = true })
		w.insist("restore", leader, put(mayAll, snapshotPath, w.backups[leader.DC]))
	} else {
		w.insist("remove-peer", leader, remove(mayOperate, "/v1/operator/raft/peer?id="+follower.id()))
	}
	w.sleep(0, 5)
	revive()
}
