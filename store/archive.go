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

	"consul.internal/internal/deadline"
	"consul.internal/internal/fault"
	"consul.internal/internal/snapfile"
	"consul.internal/model/dnszone"
	"consul.internal/store/state"
)

const (
	// restoreTimeout is the longest timeout passed to raft for a restore.
	restoreTimeout = 60 * time.Second
	// restoreBuffer is the buffer size, in bytes, for writing the restored state to a file.
	restoreBuffer = 64 << 10
	// restoreGap is the minimum amount by which a restore raises the raft index. The index must not repeat, because it is also the
	// serial of the catalog's DNS zone. The gap exceeds the number of writes that the cluster can commit while the leader prepares
	// the restore.
	restoreGap = 1_000_000
)

// Save writes an archive of the state in snapfile format. It first calls begin with the archive's
// index to obtain the destination writer.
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

// snapshotTries limits the attempts to take and open a snapshot. An attempt fails if a newer
// snapshot replaces it before it is opened, or if a restore overtakes it.
const snapshotTries = 5

// snapshot takes a snapshot and opens it. If nothing has changed since the last snapshot, it opens
// that one instead.
func snapshot(ctx context.Context, s *Store) (meta *raft.SnapshotMeta, content io.ReadCloser, err error) {
	n, err := s.running()
	if err != nil {
		return nil, nil, err
	}
	select { // concurrent callers would replace each other's snapshots
	case s.saving <- struct{}{}:
		defer func() { <-s.saving }()
	case <-ctx.Done():
		return nil, nil, fault.Newf(fault.Unavailable, "could not take a snapshot, because others are being taken: %w", context.Cause(ctx))
	}
	for range snapshotTries {
		restores := n.fsm.restores.Load()
		f := n.Snapshot()
		if err = s.await(ctx, n, f); err != nil && n.fsm.restores.Load() != restores {
			continue
		} else if err != nil {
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
		return nil, nil, fault.Newf(fault.Unavailable,
			"could not take a snapshot: this server has stored nothing yet; try again when the cluster has a leader")
	}
	return n.snapshots.Open(list[0].ID)
}

// Restore atomically replaces the state of all servers with the archive read from r. A failure
// before the switch changes nothing. The cluster keeps its ID, and its epoch increases.
func (s *Store) Restore(ctx context.Context, r io.Reader) error {
	if err := s.VerifyLeader(ctx); err != nil {
		return err
	}
	saved, err := snapfile.Open(r, s.tempDir())
	if err != nil {
		return err
	}
	defer func() { _ = saved.Close() }() // read-only, so a close error is harmless
	fresh := state.New(nil)
	index, err := s.fsm.ReadImage(saved, fresh)
	if err != nil {
		return fault.With(fault.Invalid, err)
	}
	if err := s.RequireLevel(fresh.Snapshot().Level()); err != nil {
		return err
	}
	if fresh.Cluster().ID != s.state.Cluster().ID {
		index = jumpedIndex(index, saved.Meta)
	}
	select {
	case s.restoring <- struct{}{}:
		defer func() { <-s.restoring }()
	case <-ctx.Done():
		return fault.Newf(fault.Unavailable, "nothing was restored, because another restore is under way: %w", context.Cause(ctx))
	}
	if err := s.NoteUse(); err != nil {
		return err
	}
	if err = s.replaceState(ctx, fresh, index, s.state.ZoneMarks()); err != nil {
		s.withdrawRestore(ctx)
	}
	return err
}

// replaceState makes st the state of all servers. index is the minimum raft index of the new state. replaced holds the DNS zone
// serials of the old state; the new state's serials are raised above them.
func (s *Store) replaceState(ctx context.Context, st *state.State, index uint64, replaced []dnszone.Mark) error {
	n, err := s.running()
	if err != nil {
		return err
	}
	index = max(index, n.LastIndex()+restoreGap) // raft uses a higher index for the restore
	out, size, err := s.writeImage(st, s.state.Cluster(), index, replaced)
	if err != nil {
		return err
	}
	defer func() { _ = out.Close() }() // temporary; errors do not matter
	if err := s.announceRestore(ctx, n, st, index); err != nil {
		return err
	}
	wait := restoreTimeout
	if at, _, ok := deadline.Of(ctx); ok {
		wait = min(wait, time.Until(at))
	}
	if err := n.Restore(&raft.SnapshotMeta{Version: 1, Index: index, Size: size}, out, max(wait, time.Millisecond)); err != nil {
		return s.classify(err)
	}
	return nil
}

// jumpedIndex returns the raft index at which to restore an archive from a different cluster. It skips ahead because the index is
// also the serial of the catalog's DNS zone, and the old cluster has already used the next serials for other records.
func jumpedIndex(index uint64, archive snapfile.Meta) uint64 {
	return index + uint64(dnszone.Jump(archive.Taken(), time.Now()))
}

// isPrimary reports whether this datacenter is the primary, given the promotions in c.
func (s *Store) isPrimary(c state.Cluster) bool {
	configured := cmp.Or(s.cfg.PrimaryDatacenter, s.cfg.Datacenter)
	return cmp.Or(c.Promotion.InForce(configured).Last().Datacenter, configured) == s.cfg.Datacenter
}

// writeImage prepares st for a restore, and encodes it as a snapshot with the given index. It returns a temporary file, rewound to
// the start. The argument into describes the destination cluster.
func (s *Store) writeImage(st *state.State, into state.Cluster, index uint64,
	replaced []dnszone.Mark) (out *os.File, size int64, err error) {
	c := restoredInto(into, st.Cluster())
	c.RestoredAt = index + 1
	tx := st.Begin(index)
	tx.ReplaceCluster(c)
	// Raise the DNS zone serials in the primary datacenter; secondaries replicate them. Also raise them in a former primary with
	// unsaved changes, which may still have to tell the new primary which serials to exceed.
	if s.isPrimary(c) || (c.Promotion != nil && c.Promotion.Unsaved) {
		if err := tx.JumpSerials(time.Now(), replaced); err != nil {
			tx.Abort()
			return nil, 0, err
		}
	}
	tx.Commit()
	return s.encodeState(st, index)
}

// encodeState returns a temporary file with st as a snapshot of the given index, rewound to the start.
func (s *Store) encodeState(st *state.State, index uint64) (out *os.File, size int64, err error) {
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
// the system's temporary directory may be memory-backed.
func (s *Store) tempDir() string {
	if s.disk == nil {
		return ""
	}
	return s.disk.dir
}

// tempFile creates a file and unlinks it, so that it disappears when closed.
func tempFile(dir string) (*os.File, error) {
	f, err := os.CreateTemp(dir, ".restore.tmp-*")
	if err != nil {
		return nil, err
	}
	return f, os.Remove(f.Name())
}
