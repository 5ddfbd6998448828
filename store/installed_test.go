package store

import (
	"bytes"
	"io"
	"math"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"go.uber.org/zap/zaptest/observer"
)

// installFaults are faults that all servers of a lab share.
type installFaults struct {
	repeat    atomic.Pointer[func() error] // delivers the last snapshot again
	loseReply atomic.Value                 // ID of a follower whose next acknowledgement of entries is lost, or ""
	snapshots atomic.Int32                 // how many more snapshots arrive
	logs      *observer.ObservedLogs
}

type installTransport struct {
	*raft.InmemTransport
	*installFaults
}

func (w installTransport) AppendEntriesPipeline(raft.ServerID, raft.ServerAddress) (raft.AppendPipeline, error) {
	return nil, raft.ErrPipelineReplicationNotSupported
}

func (w installTransport) AppendEntries(id raft.ServerID, addr raft.ServerAddress,
	in *raft.AppendEntriesRequest, out *raft.AppendEntriesResponse) error {
	err := w.InmemTransport.AppendEntries(id, addr, in, out)
	if err == nil && out.Success && len(in.Entries) > 0 && w.loseReply.CompareAndSwap(string(id), "") {
		return errLost
	}
	return err
}

// InstallSnapshot takes some time, so that fake time advances while snapshots are sent without end.
func (w installTransport) InstallSnapshot(id raft.ServerID, addr raft.ServerAddress,
	in *raft.InstallSnapshotRequest, out *raft.InstallSnapshotResponse, data io.Reader) error {
	time.Sleep(200 * time.Millisecond)
	if w.snapshots.Add(-1) < 0 {
		return errLost
	}
	content, err := io.ReadAll(data)
	if err != nil {
		return err
	}
	w.repeat.Store(new(func() error {
		return w.InmemTransport.InstallSnapshot(id, addr, in, new(raft.InstallSnapshotResponse), bytes.NewReader(content))
	}))
	return w.InmemTransport.InstallSnapshot(id, addr, in, out, bytes.NewReader(content))
}

// shortLogLab starts three servers that keep few entries after a snapshot.
func shortLogLab(t *testing.T, dir string) (l *lab, faults *installFaults, leader *Store, followers []string) {
	l, faults = newLab(t, dir), new(installFaults)
	faults.logs = l.observe()
	faults.loseReply.Store("")
	faults.snapshots.Store(math.MaxInt32)
	l.stay = true
	l.tune = func(c *Config) { c.TrailingLogs, c.segmentSize = 2, 512 } // entries are readable until their segment is deleted
	l.wrap = func(w *raft.InmemTransport) raft.Transport { return installTransport{w, faults} }
	for _, id := range []string{"a", "b", "c"} {
		l.add(id, 3, false)
		l.start(id)
	}
	leader = l.settled(3, time.Minute)
	return l, faults, leader, slices.DeleteFunc(l.ids(), leader.HasID)
}

// outrun makes ten writes, and lets the leader drop them from its log. It then writes the node n10.
func outrun(t *testing.T, leader *Store) {
	t.Helper()
	for n := range 10 {
		register(t, leader, n)
	}
	takeSnapshot(t, leader)
	register(t, leader, 10)
}

func takeSnapshot(t *testing.T, s *Store) {
	t.Helper()
	if err := s.Snapshot(t.Context()); err != nil {
		t.Fatal(err)
	}
}

// TestLateSnapshot delivers a snapshot again after the follower has acknowledged later entries, as TCP does after a partition.
func TestLateSnapshot(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		l, faults, leader, followers := shortLogLab(t, dir)
		l.stop(followers[0])
		outrun(t, leader)
		follower := l.start(followers[0])
		l.has(followers[0], 10)
		before := follower.Index()
		if err := (*faults.repeat.Load())(); err != nil {
			t.Fatal(err)
		}
		if stored, err := follower.node.Load().deps.logs.LastIndex(); err != nil || min(stored, follower.Index()) < before {
			t.Errorf("the log ends at %d and the state at %d, want at least %d: %v", stored, follower.Index(), before, err)
		}
		register(t, leader, 11)
		l.has(followers[0], 11)
	})
}

// TestSnapshotBelowEndOfLog gives a follower a snapshot that ends before its log does (hashicorp/raft issue 697).
func TestSnapshotBelowEndOfLog(t *testing.T) {
	t.Run("reply is lost", func(t *testing.T) {
		dir := t.TempDir()
		synctest.Test(t, func(t *testing.T) {
			l, faults, leader, followers := shortLogLab(t, dir)
			l.stop(followers[0])
			outrun(t, leader)
			faults.loseReply.Store(followers[0])
			l.start(followers[0])
			time.Sleep(5 * time.Second)
			if faults.loseReply.Load() != "" {
				t.Fatal("no reply was lost")
			}
			register(t, leader, 11)
			l.has(followers[0], 11)
		})
	})
	t.Run("next leader has an older snapshot", func(t *testing.T) {
		dir := t.TempDir()
		synctest.Test(t, func(t *testing.T) {
			l, faults, leader, followers := shortLogLab(t, dir)
			behind, next := followers[0], l.get(followers[1])
			l.stop(behind)
			outrun(t, leader)
			l.has(followers[1], 10)
			takeSnapshot(t, next)
			register(t, leader, 11)
			takeSnapshot(t, leader)
			l.start(behind)
			l.has(behind, 11)
			faults.loseReply.Store(behind)
			faults.snapshots.Store(1) // takes the follower back before n11
			if err := leader.Members().TransferLeadership(t.Context(), followers[1]); err != nil {
				t.Fatal(err)
			}
			time.Sleep(5 * time.Second)
			if err := next.Members().TransferLeadership(t.Context(), leader.cfg.NodeID); err != nil {
				t.Fatal(err)
			}
			register(t, l.settled(3, time.Minute), 12)
			l.has(behind, 12)
			l.has(behind, 11)
			if got := faults.logs.FilterMessageSnippet("split by a recovery").All(); len(got) > 0 {
				t.Errorf("no write was lost, but the log has %v", got)
			}
		})
	})
	t.Run("deposed leader", func(t *testing.T) {
		dir := t.TempDir()
		synctest.Test(t, func(t *testing.T) {
			l, _, old, _ := shortLogLab(t, dir)
			l.connect(old.cfg.NodeID, false)
			for range 50 {
				old.node.Load().Barrier(0) // is never committed
			}
			time.Sleep(5 * time.Second)
			outrun(t, l.settled(3, time.Minute))
			l.connect(old.cfg.NodeID, true)
			l.has(old.cfg.NodeID, 10)
		})
	})
}

// TestKilledWhileSnapshotIsInstalled starts a follower that has stored its leader's snapshot, and not yet deleted its old log.
func TestKilledWhileSnapshotIsInstalled(t *testing.T) {
	for name, uncommitted := range map[string]int{"short log": 0, "long log of another term": 50} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			synctest.Test(t, func(t *testing.T) {
				l, _, old, _ := shortLogLab(t, dir)
				id := old.cfg.NodeID
				l.connect(id, false)
				for range uncommitted {
					old.node.Load().Barrier(0)
				}
				l.stop(id)
				leader := l.settled(3, time.Minute)
				outrun(t, leader)
				if err := os.CopyFS(filepath.Join(dir, id, "raft", "snapshots"), os.DirFS(leader.disk.snaps.Dir())); err != nil {
					t.Fatal(err)
				}
				// The next leader does not know that the snapshot was being sent.
				if err := leader.Members().TransferLeadership(t.Context(), ""); err != nil {
					t.Fatal(err)
				}
				s := l.start(id)
				if first, err := s.disk.log.FirstIndex(); first == 1 || err != nil {
					t.Errorf("the old log was not deleted: %v", err)
				}
				l.connect(id, true)
				l.has(id, 10)
				if len(s.Failed()) > 0 {
					t.Fatal(<-s.Failed())
				}
				l.stop(id)
				l.start(id)
				l.has(id, 10)
			})
		})
	}
}
