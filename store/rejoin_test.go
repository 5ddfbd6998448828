package store

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/test/harness"
)

// leave makes a server leave like an agent, and stops it.
func (l *lab) leave(id string) {
	l.t.Helper()
	s := l.get(id)
	l.mu.Lock()
	l.nodes[id].left = true // the pool hears of its intent first
	l.mu.Unlock()
	err := s.Members().Leave(l.t.Context(), func(ctx context.Context) error {
		for {
			if s := l.leader(); s != nil && s.cfg.NodeID != id {
				return s.Members().RemoveServer(ctx, id)
			}
			time.Sleep(10 * time.Millisecond)
		}
	})
	if err != nil && !errors.Is(err, ErrNoSuccessor) {
		l.t.Fatal(err)
	}
	time.Sleep(6 * time.Second) // it answers for a while, and saves the list of servers
	l.stop(id)
}

// TestLeftServersJoinAgain checks that servers that have left can join again with their data,
// in any order and however few stayed.
func TestLeftServersJoinAgain(t *testing.T) {
	if harness.Race {
		t.Skip("servers come back at new addresses, see TestNewAddresses")
	}
	for _, tt := range []struct {
		name  string
		ids   []string
		leave func(leader string, others []string) []string
		back  func([]string) // the order in which they come back
	}{
		{"follower of two", []string{"a", "b"}, func(_ string, others []string) []string { return others }, nil},
		{"leader of two", []string{"a", "b"}, func(leader string, _ []string) []string { return []string{leader} }, nil},
		{"all, one after the other", []string{"a", "b", "c"}, func(leader string, others []string) []string { return append(others, leader) }, nil},
		{"all, and back in the reverse order", []string{"a", "b", "c"},
			func(leader string, others []string) []string { return append([]string{leader}, others...) }, slices.Reverse[[]string]},
	} {
		t.Run(tt.name, func(t *testing.T) {
			dir := t.TempDir()
			synctest.Test(t, func(t *testing.T) {
				l := newLab(t, dir)
				for _, id := range tt.ids {
					l.add(id, len(tt.ids), false)
					l.start(id)
				}
				leader := l.settled(len(tt.ids), 15*time.Second)
				cluster := leader.ClusterID()
				if err := l.write(1); err != nil {
					t.Fatal(err)
				}
				self := leader.cfg.NodeID
				gone := tt.leave(self, slices.DeleteFunc(slices.Clone(tt.ids), func(id string) bool { return id == self }))
				for _, id := range gone {
					l.leave(id)
				}
				if tt.back != nil {
					tt.back(gone)
				}
				for _, id := range gone {
					l.start(id)
					time.Sleep(2 * time.Second)
				}
				if s := l.settled(len(tt.ids), time.Minute); s.ClusterID() != cluster {
					t.Errorf("cluster %s became %s", cluster, s.ClusterID())
				}
				if err := l.write(2); err != nil {
					t.Fatal(err)
				}
				for _, id := range tt.ids {
					l.has(id, 1)
					l.has(id, 2)
				}
			})
		})
	}
}

// TestRemovedLeaderJoinsAgain checks that a leader that an operator removes follows the next
// leader without a restart.
func TestRemovedLeaderJoinsAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, "")
		for _, id := range []string{"a", "b", "c"} {
			l.add(id, 3, false)
			l.start(id)
		}
		old := l.settled(3, 15*time.Second)
		if err := old.Members().RemovePeer(t.Context(), old.cfg.NodeID, ""); !errors.Is(err, fault.NotLeader) {
			t.Fatalf("the leader has not handed over: %v", err)
		}
		if err := l.settled(3, time.Minute).Members().RemovePeer(t.Context(), old.cfg.NodeID, ""); err != nil { // the router's retry
			t.Fatal(err)
		}
		if s := l.settled(3, time.Minute); s == old {
			t.Error("the removed server leads again before another one did")
		}
		if err := l.write(1); err != nil {
			t.Fatal(err)
		}
		l.has(old.cfg.NodeID, 1)
	})
}
