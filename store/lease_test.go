package store

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// slowTransport delays the replies of a server by up to late.
type slowTransport struct {
	*raft.InmemTransport
	rand func(time.Duration) time.Duration
}

func (w slowTransport) AppendEntries(id raft.ServerID, addr raft.ServerAddress, in *raft.AppendEntriesRequest, out *raft.AppendEntriesResponse) error {
	err := w.InmemTransport.AppendEntries(id, addr, in, out)
	time.Sleep(w.rand(900 * time.Millisecond))
	return err
}

// TestLeaseExcludesOtherLeaders checks that no other server is established as leader while a
// lease holds, during random disconnections, delays and restarts.
func TestLeaseExcludesOtherLeaders(t *testing.T) {
	for seed := range uint64(6) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			dir := t.TempDir()
			synctest.Test(t, func(t *testing.T) { leaseUnderFaults(t, dir, rand.New(rand.NewPCG(seed, 1))) })
		})
	}
}

func leaseUnderFaults(t *testing.T, dir string, r *rand.Rand) {
	l := newLab(t, dir)
	var slow atomic.Bool
	l.wrap = func(w *raft.InmemTransport) raft.Transport {
		return slowTransport{w, func(most time.Duration) time.Duration {
			if !slow.Load() {
				return 0
			}
			return l.upTo(most)
		}}
	}
	ids := []string{"a", "b", "c"}
	for _, id := range ids {
		l.add(id, 3, false)
		l.start(id)
	}
	l.settled(3, 15*time.Second)
	held, leaders := 0, map[uint64]bool{}
	for range 60 {
		id := ids[r.IntN(3)]
		if s := l.leader(); s != nil && r.IntN(2) == 0 {
			id = s.cfg.NodeID // harm to the leader tells most
		}
		harm := r.IntN(5)
		switch harm {
		case 0:
			l.connect(id, false)
		case 1:
			l.stop(id)
			time.Sleep(l.upTo(100 * time.Millisecond))
			l.start(id)
		case 2:
			slow.Store(true)
		case 3:
			if s := l.leader(); s != nil {
				_ = s.Members().TransferLeadership(t.Context(), "") // may fail
			}
		case 4: // one follower misses its leader, the other one restarts when the leader is cut off
			if s := l.leader(); s != nil {
				others := slices.DeleteFunc(slices.Clone(ids), func(id string) bool { return id == s.cfg.NodeID })
				l.cutBetween(s.cfg.NodeID, others[0])
				time.Sleep(time.Second + l.upTo(time.Second))
				l.connect(s.cfg.NodeID, false)
				l.stop(others[1])
				l.start(others[1])
				l.cutBetween(s.cfg.NodeID, others[1])
				id, harm = s.cfg.NodeID, 0
			}
		}
		for range r.IntN(400) {
			time.Sleep(5 * time.Millisecond)
			var newest, leased uint64
			for _, id := range ids {
				s := l.get(id)
				if s == nil {
					continue
				}
				if term, _ := s.leadership.established(); term > 0 {
					newest = max(newest, term)
					if s.HasLease() {
						held, leased = held+1, term
						leaders[term] = true
					}
				}
			}
			if leased != 0 && leased < newest {
				t.Fatalf("a lease of term %d holds while a leader of term %d is established", leased, newest)
			}
		}
		slow.Store(false)
		if harm == 0 {
			l.connect(id, true)
		}
	}
	if held < 1000 || len(leaders) < 5 {
		t.Errorf("leases of %d terms were seen %d times: the test shows little", len(leaders), held)
	}
}

// TestOldRepliesConfirmNoRead checks that a leader which is cut off does not answer a consistent
// read because of replies to heartbeats that it has sent before the read began.
func TestOldRepliesConfirmNoRead(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, dir)
		l.stay = true
		var delay atomic.Int64
		l.wrap = func(w *raft.InmemTransport) raft.Transport {
			return slowTransport{w, func(time.Duration) time.Duration { return time.Duration(delay.Load()) }}
		}
		for _, id := range []string{"a", "b", "c"} {
			l.add(id, 3, false)
			l.start(id)
		}
		s := l.settled(3, 15*time.Second)
		delay.Store(int64(300 * time.Millisecond))
		<-time.After(200 * time.Millisecond) // each follower has accepted a heartbeat
		l.connect(s.cfg.NodeID, false)
		delay.Store(0)
		if err := s.VerifyLeader(t.Context()); err == nil {
			t.Error("the read was confirmed")
		}
		<-time.After(time.Second) // until the replies have arrived
	})
}

// TestLeaseOfSingleServer checks that a single server has a lease without heartbeats.
func TestLeaseOfSingleServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, "")
		l.add("a", 0, true)
		s := l.start("a")
		l.settled(1, 5*time.Second)
		if !s.HasLease() {
			t.Error("no lease")
		}
	})
}

// TestLeaseNeedsServersThatKeepThePromise checks that servers of older versions do not count
// for a lease.
func TestLeaseNeedsServersThatKeepThePromise(t *testing.T) {
	now := time.Now()
	sent := map[raft.ServerID]time.Time{"b": now, "c": now.Add(-time.Second), "d": now.Add(-2 * time.Second)}
	for _, tt := range []struct {
		voters int
		known  []raft.ServerID
		want   time.Time
	}{
		{1, nil, time.Time{}},
		{2, []raft.ServerID{"b"}, now},
		{3, []raft.ServerID{"b", "c"}, now},
		{3, []raft.ServerID{"c"}, now.Add(-time.Second)},
		{3, nil, time.Time{}},
		{4, []raft.ServerID{"b", "c", "d"}, now.Add(-time.Second)},
		{5, []raft.ServerID{"b", "c", "d", "e"}, now.Add(-time.Second)},
		{5, []raft.ServerID{"b"}, time.Time{}},
		{7, []raft.ServerID{"b", "c", "d", "e"}, now.Add(-2 * time.Second)},
	} {
		if got := quorumSent(sent, tt.voters, tt.known); !got.Equal(tt.want) {
			t.Errorf("%d voters, %v known: %s, want %s", tt.voters, tt.known, got.Sub(now), tt.want.Sub(now))
		}
	}
}

func TestSilentFollowers(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		l, ids := newLab(t, dir), []string{"a", "b", "c"}
		for _, id := range ids {
			l.add(id, 3, false)
			l.start(id)
		}
		l.settled(3, 15*time.Second)
		leader := l.leader()
		wantAfter := func(d time.Duration, want ...string) {
			t.Helper()
			<-time.After(d)
			if got := leader.SilentFollowers(0); !slices.Equal(got, want) {
				t.Errorf("the silent followers are %v, want %v", got, want)
			}
		}
		wantAfter(10 * time.Second)
		follower := ids[(slices.Index(ids, leader.cfg.NodeID)+1)%len(ids)]
		l.connect(follower, false)
		wantAfter(2*time.Second, follower)
		if got := leader.SilentFollowers(3 * time.Second); len(got) > 0 {
			t.Errorf("%v count as silent for 3 s after 2 s", got)
		}
		l.connect(follower, true)
		wantAfter(5 * time.Second)
	})
}
