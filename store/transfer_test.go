package store

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"consul.internal/internal/fault"
	"consul.internal/rpc"
)

// handoverFaults are faults that all servers of a lab share.
type handoverFaults struct {
	noEntries  atomic.Bool   // only heartbeats arrive
	noHandover atomic.Bool   // TimeoutNow fails
	hangs      atomic.Bool   // TimeoutNow returns only when release is closed
	slowVotes  atomic.Bool   // a successor takes 1.2 s to save its term and vote
	handovers  atomic.Int32  // number of calls of TimeoutNow
	lagging    atomic.Value  // ID of the server that noEntries affects
	release    chan struct{} // closed at the end of the test
}

type handoverTransport struct {
	*raft.InmemTransport
	*handoverFaults
}

func (w handoverTransport) AppendEntriesPipeline(raft.ServerID, raft.ServerAddress) (raft.AppendPipeline, error) {
	return nil, raft.ErrPipelineReplicationNotSupported
}

func (w handoverTransport) AppendEntries(id raft.ServerID, addr raft.ServerAddress,
	in *raft.AppendEntriesRequest, out *raft.AppendEntriesResponse) error {
	if w.noEntries.Load() && w.lagging.Load() == string(id) && len(in.Entries) > 0 {
		return errLost
	}
	return w.InmemTransport.AppendEntries(id, addr, in, out)
}

func (w handoverTransport) TimeoutNow(id raft.ServerID, addr raft.ServerAddress,
	in *raft.TimeoutNowRequest, out *raft.TimeoutNowResponse) error {
	w.handovers.Add(1)
	if w.hangs.Load() {
		<-w.release
		return errLost
	}
	if w.noHandover.Load() {
		return errLost
	}
	if w.slowVotes.Load() {
		time.AfterFunc(1200*time.Millisecond, func() { _ = w.InmemTransport.TimeoutNow(id, addr, in, new(raft.TimeoutNowResponse)) })
		return nil
	}
	return w.InmemTransport.TimeoutNow(id, addr, in, out)
}

// handoverLab starts three servers, and returns the leader and the IDs of its followers.
func handoverLab(t *testing.T, dir string) (l *lab, faults *handoverFaults, leader *Store, followers []string) {
	l, faults = newLab(t, dir), &handoverFaults{release: make(chan struct{})}
	t.Cleanup(func() { close(faults.release) })
	l.stay = true
	l.wrap = func(w *raft.InmemTransport) raft.Transport { return handoverTransport{w, faults} }
	for _, id := range []string{"a", "b", "c"} {
		l.add(id, 3, false)
		l.start(id)
	}
	leader = l.settled(3, time.Minute)
	return l, faults, leader, slices.DeleteFunc(l.ids(), leader.HasID)
}

// TestTransferIsRefused checks that raft is never asked to hand over to a follower that cannot take over.
func TestTransferIsRefused(t *testing.T) {
	for name, hinder := range map[string]func(*lab, *handoverFaults, string){
		"dead":            func(l *lab, _ *handoverFaults, id string) { l.stop(id) },
		"raft is cut off": func(l *lab, _ *handoverFaults, id string) { l.connect(id, false); time.Sleep(time.Second) },
		"lagging": func(l *lab, f *handoverFaults, id string) {
			f.lagging.Store(id)
			f.noEntries.Store(true)
			if err := l.write(1); err != nil {
				l.t.Fatal(err)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l, faults, leader, followers := handoverLab(t, "")
				hinder(l, faults, followers[0])
				for range 2 {
					if err := leader.Members().TransferLeadership(t.Context(), followers[0]); fault.Of(err) != fault.Conflict {
						t.Fatalf("the transfer returned %v, want a refusal", err)
					}
				}
				if faults.handovers.Load() > 0 || !leader.HasLease() {
					t.Error("raft has begun a transfer")
				}
				if err := leader.Members().TransferLeadership(t.Context(), ""); err != nil || leader.LeaderID() != followers[1] {
					t.Errorf("a transfer to any server returned %v and chose %q, want %s", err, leader.LeaderID(), followers[1])
				}
			})
		})
	}
}

// TestTransferToSlowDisk delays the candidacy. A real successor could store no entry meanwhile, so the leader must append none.
func TestTransferToSlowDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, faults, leader, followers := handoverLab(t, "")
		faults.slowVotes.Store(true)
		var refused atomic.Bool
		time.AfterFunc(1100*time.Millisecond, func() { refused.Store(leader.isTransferring(leader.node.Load())) })
		err := leader.Members().TransferLeadership(t.Context(), followers[0])
		if err != nil || leader.LeaderID() != followers[0] || !refused.Load() {
			t.Errorf("the transfer returned %v, chose %q, and refused a write: %t; want no error, %s and true",
				err, leader.LeaderID(), refused.Load(), followers[0])
		}
	})
}

// TestFailedTransferIsNotRepeated checks the kind of the error, by which routers decide whether to call again.
func TestFailedTransferIsNotRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, faults, leader, followers := handoverLab(t, "")
		faults.noHandover.Store(true)
		if err := leader.Members().TransferLeadership(t.Context(), followers[0]); fault.Of(err) != fault.Unknown {
			t.Errorf("the transfer returned %v of kind %q, want %q", err, fault.Of(err), fault.Unknown)
		}
	})
}

// TestTransferStopsRedialsOnlyForItsTarget checks that a transfer leaves no other follower to raft's backoff of up to 10 s, and that
// it has no effect on a later term.
func TestTransferStopsRedialsOnlyForItsTarget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, faults, leader, followers := handoverLab(t, "")
		check := func(when string, want map[string]bool) {
			t.Helper()
			n := leader.node.Load()
			for _, sv := range n.servers() {
				if want, ok := want[string(sv.ID)]; ok && leader.awaitsFollower(sv.ID, sv.Address, n.CurrentTerm()) != want {
					t.Errorf("%s: awaitsFollower(%s) = %t, want %t", when, sv.ID, !want, want)
				}
			}
		}
		transfer := func(from *Store, to string) {
			t.Helper()
			if err := from.Members().TransferLeadership(t.Context(), to); err != nil {
				t.Fatalf("TransferLeadership(%s) = %v, want no error", to, err)
			}
		}
		transfer(leader, followers[0])
		transfer(l.settled(3, 10*time.Second), leader.cfg.NodeID)
		l.settled(3, 10*time.Second)
		check("after the leadership has returned", map[string]bool{followers[0]: true, followers[1]: true})

		faults.noHandover.Store(true)
		_ = leader.Members().TransferLeadership(t.Context(), followers[0]) // it fails, and the term stays
		check("after a failed transfer", map[string]bool{followers[0]: false, followers[1]: true})
	})
}

// TestStuckTransferRestartsRaft keeps raft's goroutine for a transfer from returning.
func TestStuckTransferRestartsRaft(t *testing.T) {
	for _, name := range []string{"memory", "disk", "snapshot"} {
		t.Run(name, func(t *testing.T) {
			dir := ""
			if name != "memory" {
				dir = t.TempDir()
			}
			synctest.Test(t, func(t *testing.T) { stuckTransfers(t, dir, name == "snapshot") })
		})
	}
}

func stuckTransfers(t *testing.T, dir string, snapshot bool) {
	l, faults, s, followers := handoverLab(t, dir)
	written := 0
	// recovery blocks a transfer of s, and returns the time until s leads again and takes writes.
	recovery := func() time.Duration {
		faults.hangs.Store(true)
		if err := s.Members().TransferLeadership(t.Context(), followers[0]); !errors.Is(err, fault.Unknown) {
			t.Fatalf("the transfer returned %v", err)
		}
		faults.hangs.Store(false)
		written++
		for began := time.Now(); time.Since(began) < 2*time.Minute; time.Sleep(100 * time.Millisecond) {
			if _, ok := s.State().Node("n0"); !ok {
				t.Fatal("the state has lost a node")
			}
			if other := l.leader(); other != nil && other != s {
				_ = other.Members().TransferLeadership(t.Context(), s.cfg.NodeID) // the loop tries again
			}
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			_, err := s.Register(ctx, registration(written))
			cancel()
			if err == nil {
				return time.Since(began)
			}
		}
		t.Fatal("the server still refuses writes")
		return 0
	}
	if err := l.write(0); err != nil {
		t.Fatal(err)
	}
	if snapshot {
		if err := s.Snapshot(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	if took := recovery(); took > 30*time.Second {
		t.Errorf("writes worked after %s", took)
	}
	if took := recovery(); took < restartPause-10*time.Second {
		t.Errorf("raft was restarted again after %s", took)
	}
	for _, id := range l.ids() {
		l.has(id, written)
	}
	if r, err := s.Comparer().Compare(t.Context()); err != nil || slices.ContainsFunc(r.Servers, func(sv rpc.RaftState) bool {
		return sv.Sum != r.Agreed
	}) {
		t.Errorf("the states differ: %+v, %v", r, err)
	}
	if dir != "" {
		l.stop(s.cfg.NodeID)
		l.start(s.cfg.NodeID)
		l.has(s.cfg.NodeID, written)
	}
}

// TestLeaderDoesNotRemoveItself asks the leader of two voters for its own removal, first while the other is down.
func TestLeaderDoesNotRemoveItself(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, dir)
		l.stay = true
		for _, id := range []string{"a", "b"} {
			l.add(id, 2, false)
			l.start(id)
		}
		leader := l.settled(2, time.Minute)
		follower := slices.DeleteFunc(l.ids(), leader.HasID)[0]
		l.stop(follower)
		if err := leader.Members().RemoveServer(t.Context(), leader.cfg.NodeID); err == nil {
			t.Error("the leader was removed without a successor")
		}
		l.start(follower)
		leader = l.settled(2, time.Minute)
		if err := leader.Members().RemoveServer(t.Context(), leader.cfg.NodeID); !errors.Is(err, fault.NotLeader) || leader.IsLeader() {
			t.Errorf("the leader has not left its removal to a successor: %v", err)
		}
	})
}
