package store

import (
	"io"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/internal/logx"
	"github.com/hashicorp/raft"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"
)

// slowSnapshots lets the next snapshot wait before it is written.
type slowSnapshots struct {
	raft.SnapshotStore
	armed  atomic.Bool
	resume chan struct{}
}

func (s *slowSnapshots) Create(v raft.SnapshotVersion, index, term uint64, c raft.Configuration, at uint64,
	t raft.Transport) (raft.SnapshotSink, error) {
	if s.armed.Swap(false) {
		<-s.resume
	}
	return s.SnapshotStore.Create(v, index, term, c, at, t)
}

func TestRestoreOvertakesSnapshot(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		s := open(t, testConfig(dir))
		ready(t, s)
		n := s.node.Load()
		slow := &slowSnapshots{SnapshotStore: n.deps.snaps, resume: make(chan struct{})}
		core, errs := observer.New(zap.ErrorLevel)
		n.deps.snaps, n.deps.rc.Logger = slow, logx.HCLog(zap.New(core))
		noError(t, s.restartRaft(n))
		<-time.After(5 * time.Second) // the election
		var archive strings.Builder
		noError(t, s.Save(t.Context(), func(uint64) (io.Writer, error) { return &archive, nil }))
		register(t, s, 0)

		slow.armed.Store(true)
		var saving sync.WaitGroup
		var saved error
		saving.Go(func() { saved = s.Save(t.Context(), func(uint64) (io.Writer, error) { return io.Discard, nil }) })
		synctest.Wait()
		noError(t, s.Restore(t.Context(), strings.NewReader(archive.String())))
		close(slow.resume)
		saving.Wait()
		if _, snap := s.node.Load().ends(); snap.index < restoreGap || saved != nil {
			t.Errorf("raft's last snapshot has the index %d, and Save returns %v; want one after the restore, and no error", snap.index, saved)
		}
		register(t, s, 1)
		if errs.Len() > 0 {
			t.Errorf("raft has logged %v, want no error", errs.All())
		}
	})
}
