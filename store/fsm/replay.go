package fsm

import (
	"context"
	"fmt"
	"iter"
	"time"

	"github.com/hashicorp/raft"
)

// ReplayLog gives Replay access to a range of log entries.
type ReplayLog struct {
	First, Last uint64 // indexes of the first and last entry of the range
	Committed   uint64 // highest index known to be committed
	// Read reads and verifies an entry. It is called from several goroutines.
	Read func(index uint64, into *raft.Log) error
	// Visit is called for every entry in order. Data is nil for commands that will be applied.
	// Returning an error ends the replay.
	Visit func(*raft.Log) error
}

// Replay reads every entry of a log, and applies those that are committed and not yet in the
// state. Entries are read and decoded on all processors, and applied in order by the calling
// goroutine.
func (f *FSM) Replay(ctx context.Context, log ReplayLog) error {
	have := f.applied.Load()
	var parts iter.Seq[uint64] = func(yield func(uint64) bool) {
		for from := log.First; from <= log.Last && yield(from); from += readChunk {
		}
	}
	load := func(from uint64) []replayEntry {
		part := make([]replayEntry, 0, min(readChunk, log.Last-from+1))
		for index := from; index <= log.Last && index < from+readChunk; index++ {
			e := f.load(&log, index, index <= log.Committed && index > have)
			part = append(part, e)
			if e.err != nil {
				break
			}
		}
		return part
	}
	a := applier{fsm: f}
	take := func(part []replayEntry) error {
		if ctx.Err() != nil {
			return fmt.Errorf("could not replay the raft log: %w", context.Cause(ctx))
		}
		for i := range part {
			e := &part[i]
			if e.err != nil {
				return e.err
			}
			if err := log.Visit(&e.entry); err != nil {
				return err
			}
			if err := a.add(e); err != nil {
				return err
			}
		}
		return nil
	}
	if err := inOrder(parts, load, take); err != nil {
		return err
	}
	a.flush()
	f.progress.advance(f.applied.Load())
	return nil
}

const (
	// readChunk is the number of entries that are read and decoded at once: enough to make the
	// handover between goroutines cheap, and few enough to hold several chunks in memory.
	readChunk = 256
	// applyBatchSize is the number of entries applied per transaction. Larger batches copy less, but
	// the whole batch must stay in memory in case an entry fails.
	applyBatchSize = 8192
)

// replayEntry is a log entry that was read, verified and decoded.
type replayEntry struct {
	entry   raft.Log
	apply   bool  // must be applied
	do      apply // the decoded command
	unknown error // why the command could not be decoded
	err     error // why the entry could not be read
}

func (f *FSM) load(log *ReplayLog, index uint64, apply bool) (e replayEntry) {
	if e.err = log.Read(index, &e.entry); e.err != nil {
		return e
	}
	e.apply = apply && (e.entry.Type == raft.LogCommand || e.entry.Type == raft.LogConfiguration)
	if e.apply && e.entry.Type == raft.LogCommand {
		e.do, e.unknown = f.decode(e.entry.Data)
		e.entry.Data = nil
	}
	return e
}

// applier batches replayed entries into large transactions.
type applier struct {
	fsm     *FSM
	pending []decodedEntry
}

type decodedEntry struct {
	index    uint64
	do       apply
	appended time.Time // zero in a replay
}

// add applies an entry, either immediately or at the next flush.
func (a *applier) add(e *replayEntry) error {
	switch {
	case !e.apply:
		return nil
	case e.unknown != nil:
		a.flush()
		return a.fsm.stop(e.entry.Index, e.unknown)
	case e.do == nil:
		a.flush()
		a.fsm.applied.Store(e.entry.Index)
		return nil
	}
	if a.pending = append(a.pending, decodedEntry{index: e.entry.Index, do: e.do}); len(a.pending) == applyBatchSize {
		a.flush()
	}
	return nil
}

// flush applies the pending entries. An entry that originally failed will fail again and must have no
// effect, so its transaction is aborted and the preceding entries are reapplied without it.
func (a *applier) flush() {
	for rest := a.pending; len(rest) > 0; {
		n := a.try(rest)
		if n < len(rest) {
			a.try(rest[:n])
			n++
		}
		rest = rest[n:]
	}
	if n := len(a.pending); n > 0 {
		a.fsm.applied.Store(a.pending[n-1].index)
	}
	a.pending = a.pending[:0]
}

// try applies a list in one transaction and returns the number of entries that succeeded. The
// transaction is committed only if all did.
func (a *applier) try(list []decodedEntry) int {
	if len(list) == 0 {
		return 0
	}
	tx := a.fsm.state.Begin(list[0].index)
	for i, p := range list {
		if i > 0 {
			tx.Next(p.index)
		}
		if _, err := p.do(tx); err != nil {
			tx.Abort()
			return i
		}
	}
	tx.Commit()
	return len(list)
}
