package store

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"io"
	"os"
	"time"

	"github.com/hashicorp/raft"

	"consul.internal/internal/fault"
	"consul.internal/internal/snapfile"
	"consul.internal/store/fsm"
	"consul.internal/store/state"
)

const (
	// restoreTimeout bounds raft's part of a restore if ctx has no deadline.
	restoreTimeout = 60 * time.Second
	// restoreBuffer is the size of the write buffer for the records of the state.
	restoreBuffer = 64 << 10
)

// Save writes an archive of the state in the format of package snapfile. It calls begin with
// the archive's index before the first byte, and writes to the writer that begin returns.
func (s *Store) Save(ctx context.Context, begin func(index uint64) (io.Writer, error)) error {
	meta, content, err := snapshot(ctx, s)
	if err != nil {
		return err
	}
	defer content.Close()
	w, err := begin(meta.Index)
	if err != nil {
		return err
	}
	return snapfile.Write(w, snapfile.Meta{ID: meta.ID, Index: meta.Index, Term: meta.Term, Size: meta.Size}, content)
}

// snapshotTries is how often a snapshot is taken again because a newer one has replaced it
// before it could be opened.
const snapshotTries = 5

// snapshot takes a snapshot and opens it. If nothing has changed since the last one, it opens
// that.
func snapshot(ctx context.Context, s *Store) (meta *raft.SnapshotMeta, content io.ReadCloser, err error) {
	n, err := s.running()
	if err != nil {
		return nil, nil, err
	}
	for range snapshotTries {
		f := n.Snapshot()
		if err = s.await(ctx, f); err != nil {
			break
		}
		if meta, content, err = f.Open(); err == nil {
			return meta, content, nil
		}
	}
	if !errors.Is(err, raft.ErrNothingNewToSnapshot) {
		return nil, nil, fault.Newf(fault.Unavailable, "could not take a snapshot: %w", err)
	}
	list, err := n.snapshots.List()
	if err != nil {
		return nil, nil, err
	}
	if len(list) == 0 {
		return nil, nil, fault.Newf(fault.Unavailable, "could not take a snapshot: this server has stored nothing yet; try again when the cluster has a leader")
	}
	return n.snapshots.Open(list[0].ID)
}

// Restore replaces the state of all servers with that of an archive, in one step. If it fails
// before that step, nothing has changed. The cluster keeps its ID, and its epoch increases.
func (s *Store) Restore(ctx context.Context, r io.Reader) error {
	if err := s.VerifyLeader(ctx); err != nil {
		return err
	}
	saved, err := snapfile.Open(r, s.tempDir())
	if err != nil {
		return err
	}
	defer func() { _ = saved.Close() }() // only read; errors do not matter
	n, err := s.running()
	if err != nil {
		return err
	}
	fresh := state.New(nil)
	index, err := s.fsm.ReadImage(saved, fresh)
	if err != nil {
		return fault.With(fault.Invalid, err)
	}
	if fresh.Snapshot().HasMesh() && s.CA() == nil {
		if err := s.RequireLevel(fsm.MeshLevel); err != nil {
			return err
		}
	}
	index = max(index, n.LastIndex()) // raft uses a higher index for the restore
	was, now := fresh.Cluster(), s.state.Cluster()
	was.ID, was.Expect, was.Epoch = now.ID, now.Expect, max(now.Epoch, was.Epoch)+1
	out, size, err := s.writeImage(fresh, was, index)
	if err != nil {
		return err
	}
	defer func() { _ = out.Close() }() // temporary; errors do not matter
	wait := restoreTimeout
	if deadline, ok := ctx.Deadline(); ok {
		wait = min(wait, time.Until(deadline))
	}
	meta := &raft.SnapshotMeta{Version: 1, Index: index, Term: saved.Meta.Term, Size: size}
	if err := n.Restore(meta, out, max(wait, time.Millisecond)); err != nil {
		return s.classify(err)
	}
	return nil
}

// writeImage gives st the cluster record c, and encodes it as a snapshot at index. It returns a
// temporary file, positioned at its beginning.
func (s *Store) writeImage(st *state.State, c state.Cluster, index uint64) (out *os.File, size int64, err error) {
	tx := st.Begin(index)
	tx.ReplaceCluster(c)
	tx.Commit()
	if out, err = tempFile(s.tempDir()); err != nil {
		return nil, 0, err
	}
	buffered := bufio.NewWriterSize(out, restoreBuffer)
	if err = cmp.Or(s.fsm.WriteImage(buffered, st.Snapshot(), index), buffered.Flush()); err == nil {
		size, err = out.Seek(0, io.SeekCurrent)
	}
	if err == nil {
		_, err = out.Seek(0, io.SeekStart)
	}
	if err != nil {
		return nil, 0, errors.Join(err, out.Close())
	}
	return out, size, nil
}

// tempDir returns the directory for large temporary files. It prefers the data directory, because
// that of the system may be in memory.
func (s *Store) tempDir() string {
	if s.disk == nil {
		return ""
	}
	return s.disk.dir
}

// tempFile creates a file and removes its name, so that it disappears when it is closed.
func tempFile(dir string) (*os.File, error) {
	f, err := os.CreateTemp(dir, ".restore.tmp-*")
	if err != nil {
		return nil, err
	}
	return f, os.Remove(f.Name())
}
