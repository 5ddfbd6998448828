package store

import (
	"bytes"
	"io"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// lostSnapshots loses the snapshots that are sent while drop is set.
type lostSnapshots struct {
	*raft.InmemTransport
	drop *atomic.Bool
}

func (w lostSnapshots) InstallSnapshot(id raft.ServerID, addr raft.ServerAddress,
	in *raft.InstallSnapshotRequest, out *raft.InstallSnapshotResponse, data io.Reader) error {
	if w.drop.Load() {
		return errLost
	}
	return w.InmemTransport.InstallSnapshot(id, addr, in, out, data)
}

// TestInterruptedRestore takes a leader away after it has restored an archive, and before any follower has got it.
func TestInterruptedRestore(t *testing.T) {
	for name, restarts := range map[string]bool{"cut off": false, "restarted": true} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			synctest.Test(t, func(t *testing.T) {
				l, drop := newLab(t, dir), new(atomic.Bool)
				l.stay = true
				l.wrap = func(w *raft.InmemTransport) raft.Transport { return lostSnapshots{w, drop} }
				for _, id := range []string{"a", "b", "c"} {
					l.add(id, 3, false)
					l.start(id)
				}
				former := l.settled(3, time.Minute)
				id := former.cfg.NodeID
				var saved bytes.Buffer
				save(t, former, &saved)
				register(t, former, 1)
				drop.Store(true)
				failed := make(chan error)
				go func() { failed <- former.Restore(t.Context(), &saved) }()
				time.Sleep(100 * time.Millisecond)
				shown, index := former.State().Cluster().Epoch, former.Index()
				l.connect(id, false)
				drop.Store(false)
				if err := <-failed; err == nil || shown != 1 {
					t.Fatalf("the restore has reached the epoch %d, and has the result %v", shown, err)
				}
				time.Sleep(5 * time.Second)
				if restarts {
					l.stop(id)
					l.start(id)
				}
				l.connect(id, true)
				time.Sleep(20 * time.Second)
				register(t, l.settled(3, time.Minute), 2)
				for _, id := range l.ids() {
					l.has(id, 2)
					l.has(id, 1)
					if s := l.get(id); s.State().Cluster().Epoch <= shown || s.Index() <= index || s.State().Cluster().Restoring != nil {
						t.Errorf("server %s has the index %d after %d, and %+v", id, s.Index(), index, s.State().Cluster())
					}
				}
			})
		})
	}
}
