package store

import (
	"context"
	"fmt"
	"runtime"
	"runtime/debug"
	"time"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"

	"consul.internal/internal/durable"
	"consul.internal/internal/notify"
	"consul.internal/internal/sleep"
	"consul.internal/model/lineage"
	"consul.internal/store/disklog"
	"consul.internal/store/fsm"
)

// replayResult summarises what was recovered from disk before raft starts.
type replayResult struct {
	last     uint64 // index of the last log entry, or of the snapshot
	config   raft.Configuration
	resumeAt resumePoint
	lineage  lineage.Lineage
	assumed  assumedCommits
}

// replay restores the newest intact snapshot, verifies every log entry and applies the committed
// ones. As a result, a server with corrupt data never starts raft, and a healthy one can answer
// queries before it has contacted any other server.
func (d *disk) replay(ctx context.Context, known bool) (replayResult, error) {
	var r replayResult
	first, err := d.log.FirstIndex()
	if err != nil {
		return r, err
	}
	last, err := d.log.LastIndex()
	if err != nil {
		return r, err
	}
	m := d.mark.Get()
	switch {
	case m.Acked > last:
		return r, &disklog.Damage{Path: d.log.SegmentOf(m.Acked),
			What: fmt.Sprintf("entries up to %d were stored, but the log now ends at %d", m.Acked, last)}
	case !known && last > 0:
		d.logger.Warn("the file with the highest stored log index was missing and is created again; "+
			"entries lost at the end of the log would go unnoticed this time",
			zap.String("file", d.mark.Path()), zap.Uint64("index", last))
	}
	defer d.delayGC(last-first, d.snaps.Newest())()
	snapIndex, err := d.restoreNewest(first, last, &r)
	if err != nil {
		return r, err
	}
	dropped, err := d.dropReplacedLog(first, last, r.resumeAt.snap)
	if err != nil {
		return r, err
	}
	if dropped || last == 0 {
		r.last = snapIndex
		return r, nil
	}
	r.last = max(last, snapIndex)
	committed, err := d.log.Read(last, new(raft.Log)) // each entry records the commit index at the time it was written
	if err != nil {
		return r, err
	}
	if err := d.readLog(ctx, first, last, min(max(committed, m.Committed), last), snapIndex, &r); err != nil {
		return r, err
	}
	r.resumeAt.applied = d.fsm.Applied()
	err = d.mark.Set(last, max(m.Committed, d.fsm.Applied()), true)
	if durable.IsFull(err) {
		return r, nil // Some file systems need free space even to overwrite. Keeping the older disklog.Mark is safe.
	}
	return r, err
}

// markDelay is how long markCommits waits before it saves the commit index to disk. A commit that arrives during that wait
// is saved after the next one, and so within a second (G2).
const markDelay = 400 * time.Millisecond

// markCommits saves the commit index to disk shortly after a write. Each log entry records the commit index too, but no entry
// follows the last write. Without markCommits, a server that restarts after a crash would omit the last writes from reads until it
// has a leader again.
func (s *Store) markCommits(n *node, mark *disklog.Mark) {
	s.marked.Store(0) // the index may belong to a history that this server has dropped
	for marked := uint64(0); s.fsm.Wait(marked+1, s.ctx.Done(), n.gone); {
		marked = s.fsm.Applied()
		select {
		case <-time.After(markDelay):
		case <-s.markNow:
		case <-n.gone:
			return
		case <-s.ctx.Done():
			return
		}
		if err := mark.Commit(marked); err != nil { // the next write of the log reports a broken disk
			s.logger.Debug("could not save the commit index", zap.Error(err))
			continue
		}
		s.marked.Store(marked)
	}
}

// SyncCommit makes sure that a restart without a leader applies the entries up to an applied index. It reports false if ctx is done first.
func (s *Store) SyncCommit(ctx context.Context, index uint64) bool {
	return s.cfg.DataDir == "" || sleep.Poll(ctx, func() bool {
		if s.marked.Load() >= index {
			return true
		}
		notify.Signal(s.markNow)
		return false
	})
}

// restoreNewest restores the newest intact snapshot and returns its index. A corrupt snapshot can be
// skipped only if the log reaches back to an older snapshot or to the first entry.
func (d *disk) restoreNewest(first, last uint64, r *replayResult) (uint64, error) {
	ids, err := d.snaps.IDs()
	if err != nil {
		return 0, err
	}
	var damaged error
	for _, id := range ids {
		meta, content, err := d.snaps.Open(id)
		if err == nil {
			if meta.Size > longSnapshot {
				d.state.FeedCatalogEarly()
			}
			if err = d.fsm.Restore(content); err != nil {
				// The snapshot cannot be skipped: its checksums are valid, so raft would use it
				// later.
				return 0, &disklog.Damage{Path: d.snaps.Path(id), What: "the snapshot cannot be used", Err: err}
			}
		}
		if err != nil {
			d.logger.Error("a raft snapshot is damaged; trying an older one. Check the disk", zap.String("snapshot", id), zap.Error(err))
			if damaged == nil {
				damaged = err
			}
			continue
		}
		if (last > 0 && first > meta.Index+1) || (damaged != nil && last == 0) {
			return 0, d.gap(first, last, meta.Index, damaged)
		}
		d.fsm.SetApplied(meta.Index)
		r.config = meta.Configuration
		r.resumeAt = resumePoint{applied: meta.Index, snap: *meta, config: meta.Configuration, configIndex: meta.ConfigurationIndex}
		return meta.Index, nil
	}
	if first > 1 || (damaged != nil && last == 0) {
		return 0, d.gap(first, last, 0, damaged)
	}
	return 0, nil
}

func (d *disk) gap(first, last, have uint64, cause error) error {
	what := fmt.Sprintf("the snapshots end at entry %d and the log has entries %d to %d: those between are missing", have, first, last)
	if last == 0 {
		what = fmt.Sprintf("the log is empty and the newest intact snapshot ends at entry %d", have)
	}
	return &disklog.Damage{Path: d.snaps.Dir(), What: what, Err: cause}
}

// readLog verifies every entry and applies the committed ones.
func (d *disk) readLog(ctx context.Context, first, last, committed, snapIndex uint64, r *replayResult) error {
	var term uint64
	return d.fsm.Replay(ctx, fsm.ReplayLog{
		First: first, Last: last, Committed: committed,
		Read: func(index uint64, into *raft.Log) error {
			_, err := d.log.Read(index, into)
			return err
		},
		Visit: func(e *raft.Log) error {
			if e.Term < term {
				return d.log.DamageAt(e.Index,
					fmt.Sprintf("its term, %d, is lower than the term of an earlier entry, %d", e.Term, term), nil)
			}
			term = e.Term
			d.log.NonCommands().Add(e)
			m, marked := markOf(e)
			if r.lineage.Tip.Index == 0 {
				r.lineage.Start = m
			}
			r.lineage.Append(m, marked)
			if e.Type == raft.LogConfiguration && e.Index > snapIndex {
				r.config = raft.DecodeConfiguration(e.Data)
				if e.Index <= committed {
					r.resumeAt.config, r.resumeAt.configIndex = r.config, e.Index
				}
			}
			return nil
		},
	})
}

const (
	// gcDelayEntries is the minimum number of log entries for which a replay delays garbage
	// collection when the snapshot is small. Fewer entries produce little garbage.
	gcDelayEntries = 8192
	// gcDelayBytes is the default ballast size, about the garbage from 20,000 entries. Without it,
	// the collector repeatedly scans the growing state, which takes a quarter of the restart time.
	gcDelayBytes = 128 << 20
	// maxGCDelayBytes caps the ballast, which otherwise grows to the size of a large snapshot.
	maxGCDelayBytes = 512 << 20
	// longSnapshot is the size at which a snapshot takes a second or more to read. While it loads,
	// DNS answers come from its catalog section and are marked as stale. For a smaller snapshot,
	// feeding the catalog twice is not worthwhile.
	longSnapshot = 32 << 20
	// freeMemoryAfter delays returning memory to the OS, leaving the CPUs free for the first requests
	// after a restart.
	freeMemoryAfter = 2 * time.Second
)

// delayGC postpones garbage collection until the returned function is called. It allocates a
// ballast that is never touched, and so uses no physical memory but raises the heap size that
// triggers the next collection. The replay's memory is returned to the OS a few seconds later.
func (d *disk) delayGC(entries uint64, snapshot int64) (end func()) {
	size := int64(gcDelayBytes)
	if snapshot > longSnapshot { // about half of what is read becomes garbage
		size = min(max(size, snapshot), maxGCDelayBytes)
	}
	if (entries < gcDelayEntries && snapshot <= longSnapshot) || debug.SetMemoryLimit(-1) < 8*size {
		// not worthwhile, or GOMEMLIMIT is too low
		return func() {}
	}
	block := make([]byte, size)
	return func() {
		runtime.KeepAlive(block)
		d.run(func() {
			select {
			case <-time.After(freeMemoryAfter):
				debug.FreeOSMemory()
			case <-d.closing:
			}
		})
	}
}
