package store

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"consul.internal/model/catalog"
	"consul.internal/model/changefeed"
)

// compareTime is long enough for a leader to compare the states by itself.
const compareTime = 7 * time.Minute

// corrupt writes a record to a server's state that is not in the log.
func corrupt(t *testing.T, s *Store, name string) {
	t.Helper()
	synctest.Wait() // nothing is being applied
	tx := s.state.Begin(s.state.Index())
	if err := tx.EnsureRegistration(&catalog.Registration{Node: &catalog.Node{Name: name, Address: "10.9.9.9", Datacenter: "dc1"}}); err != nil {
		t.Fatal(err)
	}
	tx.Commit()
}

// formedLab returns a cluster of three servers with some records.
func formedLab(t *testing.T, dir string, feed func(string, changefeed.Batch)) (l *lab, leader *Store) {
	t.Helper()
	l = newLab(t, dir)
	l.feed = feed
	for _, id := range []string{"a", "b", "c"} {
		l.add(id, 3, false)
		l.start(id)
	}
	l.settled(3, 15*time.Second)
	for n := range 10 {
		if err := l.write(n); err != nil {
			t.Fatal(err)
		}
	}
	for _, id := range l.ids() {
		l.has(id, 9)
	}
	return l, l.leader()
}

func (l *lab) followers() []*Store {
	var out []*Store
	for _, id := range l.ids() {
		if s := l.get(id); s != nil && !s.IsLeader() {
			out = append(out, s)
		}
	}
	return out
}

// same waits until all servers are voters with equal states.
func (l *lab) same(within time.Duration) {
	l.t.Helper()
	deadline := time.Now().Add(within)
	for {
		s := l.settled(3, within)
		out, err := s.Comparer().Compare(l.t.Context())
		if err == nil && out.Same {
			return
		}
		if time.Now().After(deadline) {
			l.t.Fatalf("the states are not the same: %+v, %v", out, err)
		}
		time.Sleep(time.Second)
	}
}

func TestSameStates(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, s := formedLab(t, "", nil)
		out, err := s.Comparer().Compare(t.Context())
		if err != nil || !out.Same || out.Agreed == "" || len(out.Servers) != 3 || s.Comparer().Diverged() != 0 {
			t.Errorf("Compare = %+v, %v; want 3 servers that agree", out, err)
		}
		if _, err := l.followers()[0].Comparer().Compare(t.Context()); err == nil {
			t.Error("a follower compares")
		}
		l.stop(l.followers()[0].cfg.NodeID)
		out, err = s.Comparer().Compare(t.Context())
		if err != nil || out.Same || out.Agreed == "" || s.Comparer().Diverged() != 0 {
			t.Errorf("with a server that is down: %+v, %v", out, err)
		}
	})
}

// TestFollowerDiverges checks that a follower with a different state repairs itself after the
// leader's comparison, and that its feed never loses correct records.
func TestFollowerDiverges(t *testing.T) {
	for _, onDisk := range []bool{false, true} {
		t.Run(fmt.Sprintf("disk=%v", onDisk), func(t *testing.T) {
			dir := ""
			if onDisk {
				dir = t.TempDir()
			}
			synctest.Test(t, func(t *testing.T) {
				all := map[string]*fedNames{"a": {}, "b": {}, "c": {}}
				l, s := formedLab(t, dir, func(id string, b changefeed.Batch) { all[id].apply(b) })
				f := l.followers()[0]
				fed := all[f.cfg.NodeID]
				corrupt(t, f, "stray")
				if !fed.has("stray") {
					t.Fatal("the feed lacks the corrupt record")
				}
				time.Sleep(compareTime)
				if _, ok := f.State().Node("stray"); ok {
					t.Error("the server still has the extra record")
				}
				l.same(2 * time.Minute)
				if l.leader() != s {
					t.Error("another server leads")
				}
				if fed.lacked || fed.has("stray") || !fed.has("n9") {
					t.Errorf("fed: lacked=%v names=%v", fed.lacked, fed.names)
				}
				if err := l.write(10); err != nil {
					t.Fatal(err)
				}
				l.has(f.cfg.NodeID, 10)
				synctest.Wait()
				if !fed.has("n10") {
					t.Error("the feed has ended")
				}
			})
		})
	}
}

// TestLeaderDiverges checks that a leader with a different state hands over and repairs itself.
func TestLeaderDiverges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, s := formedLab(t, t.TempDir(), nil)
		corrupt(t, s, "stray")
		out, err := s.Comparer().Compare(t.Context())
		if err != nil || out.Same || out.Agreed == "" {
			t.Fatalf("Compare = %+v, %v; want a difference and an agreed checksum", out, err)
		}
		time.Sleep(2 * time.Minute)
		if l.leader() == s {
			t.Error("it still leads")
		}
		if _, ok := s.State().Node("stray"); ok {
			t.Error("the server still has the extra record")
		}
		l.same(2 * time.Minute)
	})
}

// TestNoMajority checks that no server discards its state if no majority agrees.
func TestNoMajority(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		core, logs := observer.New(zap.ErrorLevel)
		l := newLab(t, "")
		l.log = zap.New(core)
		for _, id := range []string{"a", "b", "c"} {
			l.add(id, 3, false)
			l.start(id)
		}
		s := l.settled(3, 15*time.Second)
		for _, f := range l.followers() {
			corrupt(t, f, "stray-"+f.cfg.NodeID)
		}
		out, err := s.Comparer().Compare(t.Context())
		if err != nil || out.Same || out.Agreed != "" || s.Comparer().Diverged() != 3 {
			t.Fatalf("Compare = %+v, %v; want 3 diverged servers and no agreed checksum", out, err)
		}
		time.Sleep(time.Minute)
		for _, f := range l.followers() {
			if _, ok := f.State().Node("stray-" + f.cfg.NodeID); !ok {
				t.Error("a server has discarded its state")
			}
		}
		if logs.FilterMessageSnippet("no majority agrees").Len() == 0 {
			t.Error("nobody said so")
		}
	})
}

// TestDivergesAgain checks that a server that differs again right after a repair is left alone.
func TestDivergesAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, _ := formedLab(t, "", nil)
		f := l.followers()[0]
		corrupt(t, f, "stray")
		time.Sleep(2 * time.Minute)
		l.same(2 * time.Minute)
		corrupt(t, f, "stray")
		time.Sleep(compareTime)
		if _, ok := f.State().Node("stray"); !ok {
			t.Error("the server discarded its state again")
		}
	})
}

// fedNames follows the feed, and checks that n9 never disappears once it is there.
type fedNames struct {
	mu           sync.Mutex
	names        []string
	seen, lacked bool
}

func (f *fedNames) has(name string) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Contains(f.names, name)
}

func (f *fedNames) apply(b changefeed.Batch) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if b.Reset {
		f.names = nil
	}
	for _, c := range b.Changes {
		switch c.Op {
		case changefeed.NodeSet:
			f.names = append(f.names, c.Node.Name)
		case changefeed.NodeGone:
			f.names = slices.DeleteFunc(f.names, func(n string) bool { return n == c.Node.Name })
		}
	}
	has := slices.Contains(f.names, "n9")
	f.lacked = f.lacked || (f.seen && !has)
	f.seen = f.seen || has
}
