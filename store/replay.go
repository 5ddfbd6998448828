package store

import (
	"context"
	"fmt"
	"runtime"
	"runtime/debug"
	"time"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"

	"consul.internal/store/disklog"
	"consul.internal/store/fsm"
)

// replayed is what a server knows from its disk before raft starts.
type replayed struct {
	last     uint64 // index of the last log entry, or of the snapshot
	config   raft.Configuration
	resumeAt resumePoint
}

// replay restores the newest intact snapshot and then every log entry. All of them are
// verified, and the committed ones are applied. So a damaged server does not start raft, and an
// intact one can answer from its own disk before it has contact to any other.
func (d *disk) replay(ctx context.Context, known bool) (replayed, error) {
	var r replayed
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
		return r, &disklog.Damage{Path: d.log.SegmentOf(m.Acked), What: fmt.Sprintf("entries up to %d were stored, but the log now ends at %d", m.Acked, last)}
	case !known && last > 0:
		d.logger.Warn("the file with the highest stored log index was missing and is created again; entries lost at the end of the log would go unnoticed this time",
			zap.String("file", d.mark.Path()), zap.Uint64("index", last))
	}
	defer d.delayGC(last-first, d.snaps.Newest())()
	snapIndex, err := d.restoreNewest(first, last, &r)
	if err != nil {
		return r, err
	}
	r.last = max(last, snapIndex)
	if last == 0 {
		return r, nil
	}
	if err := d.readLog(ctx, first, last, snapIndex, &r); err != nil {
		return r, err
	}
	r.resumeAt.applied = d.fsm.Applied()
	return r, d.mark.Set(last, max(m.Committed, d.fsm.Applied()), true)
}

// restoreNewest restores the newest intact snapshot and returns its index. A damaged one may
// only be skipped if the log has all entries since an older one or since the beginning.
func (d *disk) restoreNewest(first, last uint64, r *replayed) (uint64, error) {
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
				// Skipping it is no option: its checksums are valid, so raft would use it later.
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
		if last > 0 && first > meta.Index+1 || damaged != nil && last == 0 {
			return 0, d.gap(first, last, meta.Index, damaged)
		}
		d.fsm.SetApplied(meta.Index)
		r.config = meta.Configuration
		r.resumeAt = resumePoint{applied: meta.Index, snap: *meta, config: meta.Configuration, configIndex: meta.ConfigurationIndex}
		return meta.Index, nil
	}
	if first > 1 || damaged != nil && last == 0 {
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

// readLog verifies every entry and applies the committed ones. Each entry stores the index that
// was committed when it was written, so readLog reads the last one first.
func (d *disk) readLog(ctx context.Context, first, last, snapIndex uint64, r *replayed) error {
	var end raft.Log
	committed, err := d.log.Read(last, &end)
	if err != nil {
		return err
	}
	var term uint64
	committed = min(max(committed, d.mark.Get().Committed), last)
	return d.fsm.Replay(ctx, fsm.ReplayLog{
		First: first, Last: last, Committed: committed,
		Read: func(index uint64, into *raft.Log) error {
			_, err := d.log.Read(index, into)
			return err
		},
		Visit: func(e *raft.Log) error {
			if e.Term < term {
				return d.log.DamageAt(e.Index, fmt.Sprintf("its term, %d, is lower than the term of an earlier entry, %d", e.Term, term), nil)
			}
			term = e.Term
			d.log.NonCommands().Add(e)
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
	// gcDelayEntries is the number of log entries from which the replay delays the garbage
	// collector, if the snapshot is small. Fewer entries leave little garbage.
	gcDelayEntries = 8192
	// gcDelayBytes is the garbage of about 20,000 entries. Without the delay the collector
	// scans the growing state again and again, which takes a quarter of the time of a restart.
	gcDelayBytes = 128 << 20
	// maxGCDelayBytes bounds the delay for a long snapshot, which otherwise is the snapshot's
	// size.
	maxGCDelayBytes = 512 << 20
	// longSnapshot is the size of a snapshot that takes a second or more to read. Meanwhile
	// names are answered from its first part, and marked as stale. With a shorter one it is not
	// worth feeding the catalog twice.
	longSnapshot = 32 << 20
	// freeMemoryAfter leaves the processors to the first requests after a restart.
	freeMemoryAfter = 2 * time.Second
)

// delayGC delays the garbage collector until the returned function is called. It allocates a
// block that is never touched: it takes no physical memory, but counts as heap in use, from
// which the collector computes its next run. The memory of the replay is returned to the system
// some seconds later.
func (d *disk) delayGC(entries uint64, snapshot int64) (end func()) {
	size := int64(gcDelayBytes)
	if snapshot > longSnapshot { // about half of what is read becomes garbage
		size = min(max(size, snapshot), maxGCDelayBytes)
	}
	if entries < gcDelayEntries && snapshot <= longSnapshot || debug.SetMemoryLimit(-1) < 8*size { // GOMEMLIMIT allows less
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
