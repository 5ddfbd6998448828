package histories_test

import (
	"os"
	"sync/atomic"
	"testing"
	"time"

	"consul.internal/test/lab"
)

// restoreOwnSnapshot saves a snapshot, runs between, and restores the snapshot.
func (s *site) restoreOwnSnapshot(at string, between func()) {
	s.T.Helper()
	archive := s.must(at, "GET /v1/snapshot")
	between()
	s.must(at, "PUT /v1/snapshot "+archive)
}

// leader returns the leader's key, and those of the other servers.
func (s *site) leader() (leader, followers string) {
	s.T.Helper()
	s.Eventually(lab.Recovery, "a leader", func() error { return lab.Unless(s.Leader() != nil, "there is no leader") })
	leader = s.Leader().Key
	for _, n := range s.Running(true) {
		if n.Key != leader {
			followers += n.Key
		}
	}
	return leader, followers
}

func TestCase01OrdinaryLife(t *testing.T) {
	withSite(t, "abc", func(s *site) {
		leader, others := s.leader()
		mend := s.cut(leader, others)
		_ = s.takesWrite(leader, "unsure")() // leaves a tail
		s.write(others[:1], "apart")
		mend()
		s.down("c")
		s.write("a", "apart")
		s.restoreOwnSnapshot("a", func() { s.write("a", "undone") })
		s.grow("d", "abd")
		s.down("abd")
		s.up("cdb")
		s.write("b", "late")
		s.Move(s.Nodes["a"], "")
		s.up("a")
		s.end("abcd", "early apart late", "undone", "")
		s.wantStill()
	})
}

// TestCase02CorrectedClock corrects the leader's clock while a follower is off. The later entries then have earlier times.
func TestCase02CorrectedClock(t *testing.T) {
	withSite(t, "abc", func(s *site) {
		var ahead atomic.Int64
		s.down("abc")
		for _, n := range s.Nodes {
			n.WallClock = func() time.Time { return time.Now().Add(time.Duration(ahead.Load())) }
		}
		s.up("abc")
		leader, others := s.leader()
		ahead.Store(int64(15 * time.Minute))
		s.write(leader, "fast")
		s.down(others[:1])
		ahead.Store(0)
		s.restoreOwnSnapshot(leader, func() {})
		s.down(leader)
		s.up(others[:1])
		s.write(others[1:], "late")
		s.up(leader)
		s.end("abc", "early fast late", "", "")
		s.wantStill()
	})
}

// TestCase02DataWithoutLineage has a server without raft/lineage lose its whole log as a tail, so that its marks begin in no term.
func TestCase02DataWithoutLineage(t *testing.T) {
	withSite(t, "abc", func(s *site) {
		leader, others := s.leader()
		s.restoreOwnSnapshot(leader, func() {}) // empties the logs
		s.down(others)
		_ = s.takesWrite(leader, "unsure")()
		s.down(leader)
		for _, key := range keys("abc") {
			s.Must(os.Remove(s.raftFile(key, "lineage")))
		}
		s.up(others)
		s.write(others[:1], "late")
		s.up(leader)
		s.Eventually(lab.Recovery, "it catches up", s.store(leader, "late", ""))
		s.down(leader)
		s.up(leader)
		s.makeLead(leader)
		s.grow("d", "abcd")
		s.end("abcd", "early late", "", "")
		s.wantStill()
	})
}

func TestCase03FollowerPutBack(t *testing.T) {
	withSite(t, "abc", func(s *site) {
		putBack := s.image("b")
		s.write("a", "late")
		s.down("abc")
		putBack()
		s.up("bac")
		s.end("abc", "early late", "", "")
		s.wantStill()
	})
}

// TestStartWaitsOnlyForMissingVoters measures the time from a start to a leader.
func TestStartWaitsOnlyForMissingVoters(t *testing.T) {
	withSite(t, "abc", func(s *site) {
		hasLeader := s.each("a", func(n *lab.Node) error { return lab.Unless(n.Store.LeaderID() != "", "there is no leader") })
		s.down("abc")
		s.up("abc")
		s.Eventually(1900*time.Millisecond, "with all voters", hasLeader)
		s.down("abc")
		s.up("a")
		s.Now("DNS does not wait", s.stopped("a"))
		s.pass(10 * time.Second)
		s.up("b")
		s.Eventually(2100*time.Millisecond, "without one voter", hasLeader)
	})
}
