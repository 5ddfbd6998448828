package store

import (
	"errors"
	"io"
	"sync/atomic"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

var errOvertaken = errors.New("a restore has replaced the state meanwhile, so this snapshot is dropped; no action is needed")

// orderedFSM keeps a snapshot from completing after a restore that has overtaken it.
//
// raft writes a snapshot beside its main loop, and then notes it as the latest one without a check. For example, it begins a snapshot
// at the index 100, restores an archive at 1,000,100 and deletes its log. If the snapshot then completed, raft would look for the
// entries after 100, and the server would stop. A snapshot from the leader can overtake one in the same way.
type orderedFSM struct {
	raft.BatchingFSM
	restores atomic.Uint64
	dropped  atomic.Bool // a snapshot was overtaken, and raft has not logged that yet
	// completing is held from the end of a snapshot's file until raft has noted it and compacted the log.
	completing chan struct{}
}

func newOrderedFSM(f raft.BatchingFSM) *orderedFSM {
	return &orderedFSM{BatchingFSM: f, completing: make(chan struct{}, 1)}
}

func (f *orderedFSM) Restore(r io.ReadCloser) error {
	f.completing <- struct{}{}
	f.restores.Add(1)
	<-f.completing
	return f.BatchingFSM.Restore(r)
}

func (f *orderedFSM) Snapshot() (raft.FSMSnapshot, error) {
	s, err := f.BatchingFSM.Snapshot()
	if err != nil {
		return nil, err
	}
	return &orderedSnapshot{FSMSnapshot: s, of: f, restores: f.restores.Load()}, nil
}

// orderedSnapshot is a snapshot of an orderedFSM, and its own sink.
type orderedSnapshot struct {
	raft.FSMSnapshot
	raft.SnapshotSink
	of       *orderedFSM
	restores uint64 // when the snapshot began
	holds    bool   // it holds of.completing
}

func (s *orderedSnapshot) Persist(sink raft.SnapshotSink) error {
	s.SnapshotSink = sink
	return s.FSMSnapshot.Persist(s)
}

func (s *orderedSnapshot) Close() error {
	s.of.completing <- struct{}{}
	s.holds = true
	if s.of.restores.Load() != s.restores {
		s.of.dropped.Store(true)
		return errOvertaken // raft cancels the sink
	}
	return s.SnapshotSink.Close()
}

func (s *orderedSnapshot) Release() {
	s.FSMSnapshot.Release()
	if s.holds {
		<-s.of.completing
	}
}

// orderedLog is raft's logger. It keeps an overtaken snapshot, which needs no action, from appearing as an error.
type orderedLog struct {
	hclog.Logger
	of *orderedFSM
}

func (l orderedLog) Error(msg string, args ...any) {
	if msg == "failed to take snapshot" && l.of.dropped.Swap(false) {
		l.Info(errOvertaken.Error())
		return
	}
	l.Logger.Error(msg, args...)
}
