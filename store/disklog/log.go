package disklog

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	wal "github.com/hashicorp/raft-wal"
	"github.com/hashicorp/raft-wal/segment"
	"go.uber.org/zap"

	"consul.internal/internal/durable"
	"consul.internal/internal/logx"
	"consul.internal/internal/metrics"
)

// Log is raft's log store. It wraps raft-wal, adding a checksum to each entry and a mark of the
// highest stored index.
//
// The checksum and the commit index at the time of the write are appended to each entry's Extensions
// and stripped on read. The commit index lets a restarted server replay its committed entries before
// hearing from any other server. raft's own RestoreCommittedLogs cannot be used: it sends the entries
// to a channel that has no reader yet, and so deadlocks with more than 8,192 entries. Package store
// replays them instead, and raft then skips them without reading them (see store's resumedLog).
//
// A full disk does not stop the server. raft-wal rolls back a failed append, but not a failed rotation
// or truncation. So after any failed write the log is closed, and reopening is retried until it succeeds.
// Meanwhile the gate is shut, writes fail and reads block. After a write error other than a full disk,
// the disk contents are unknown, and the server stops.
type Log struct {
	cfg Config

	mu       sync.RWMutex
	wal      *wal.WAL      // nil while the disk is full
	reopened chan struct{} // closed when wal is open again

	// committed returns the current commit index.
	committed func() uint64
	// damaged reports a fatal error, such as a corrupt entry, to the store. It is nil before Start.
	damaged func(error)
	closing <-chan struct{}

	readOnly    error // the disk-full error, if the log was opened read-only
	nonCommands NonCommands
	peek        shortReads  // enabled during the replay
	truncated   atomic.Bool // the log's tail was deleted and not yet rewritten
}

type Config struct {
	Dir string
	// SegmentSize is the preallocated size of the log's files in bytes.
	SegmentSize int
	// Mark records the highest stored index. Closing the Log also closes it.
	Mark *Mark
	// Gate is shut while the disk accepts no writes.
	Gate   *Gate
	Logger *zap.Logger
	// Run starts a function in a goroutine that the log's owner waits for. Once the owner is closing,
	// Run returns false without starting the function.
	Run func(func()) bool
	// Metrics receives raft-wal's metrics. It may be nil.
	Metrics *metrics.Registry
	// Truncated is called when raft has deleted committed entries from the end of the log; optional.
	Truncated func(first, last uint64)
	// Emptied is called when all entries have been deleted; optional.
	Emptied func()
	// Faults is an optional test hook for injecting errors. It is called before each write with the
	// name of the operation.
	Faults func(op string) error
}

const (
	trailerUntimed = 1 // still read, but no longer written: the checksum omits the entry's timestamp
	trailerVersion = 2
	trailerSize    = 1 + 8 + 4 // version, committed index, CRC32C
	metaFile       = "meta"
)

// OpenLog opens the log in cfg.Dir, or creates it.
func OpenLog(cfg Config) (*Log, error) {
	if err := durable.MkdirAll(cfg.Dir); err != nil {
		return nil, err
	}
	if err := RemoveLeftovers(cfg.Dir); err != nil {
		return nil, err
	}
	if cfg.Faults == nil {
		cfg.Faults = func(string) error { return nil }
	}
	l := &Log{cfg: cfg, committed: func() uint64 { return 0 }}
	var err error
	if l.wal, err = l.open(false); durable.IsFull(err) {
		l.readOnly = err
		l.wal, err = l.open(true)
	}
	l.peek.Store(true) // short reads are safe now that open has verified the segments
	return l, err
}

// open opens the WAL. If readOnly is set, changes to the list of segments stay in memory.
func (l *Log) open(readOnly bool) (w *wal.WAL, err error) {
	defer func() {
		// raft-wal panics on invalid length fields in a corrupt file.
		if p := recover(); p != nil {
			err = &Damage{Path: l.cfg.Dir, What: fmt.Sprintf("the log cannot be opened: %v", p)}
		}
	}()
	meta := &walMeta{path: filepath.Join(l.cfg.Dir, metaFile), acked: l.cfg.Mark.Get().Acked, readOnly: readOnly, faults: l.cfg.Faults}
	w, err = wal.Open(l.cfg.Dir,
		wal.WithMetaStore(meta),
		wal.WithSegmentFiler(segment.NewFiler(l.cfg.Dir, privateFS{faults: l.cfg.Faults, peek: &l.peek, readOnly: readOnly})),
		wal.WithSegmentSize(l.cfg.SegmentSize),
		wal.WithMetricsCollector(newMeter(l.cfg.Metrics)),
		wal.WithLogger(logx.HCLog(l.cfg.Logger.Named("wal"))))
	switch {
	case err == nil:
		return w, nil
	case IsDamage(err):
		return nil, err
	case errors.Is(err, wal.ErrCorrupt), errors.Is(err, os.ErrNotExist):
		return nil, &Damage{Path: l.cfg.Dir, What: "the log cannot be opened", Err: err}
	default:
		return nil, fmt.Errorf("could not open the raft log %s: %w", l.cfg.Dir, err)
	}
}

// Start prepares the log for raft. It first tests that the disk accepts a write, because raft
// panics if it cannot write its term.
func (l *Log) Start(closing <-chan struct{}, fail func(error), committed func() uint64) error {
	l.peek.Store(false)
	term, err := l.GetUint64(keyCurrentTerm)
	if err == nil {
		err = l.SetUint64(keyCurrentTerm, term)
	}
	if err != nil {
		return fmt.Errorf("the raft log in %s cannot be written: %w", l.cfg.Dir, err)
	}
	l.closing, l.damaged, l.committed = closing, fail, committed
	return nil
}

// keyCurrentTerm is the key of raft's term in the stable store.
var keyCurrentTerm = []byte("CurrentTerm")

// reading calls f with the WAL, first waiting for it to be reopened if necessary.
func reading[T any](l *Log, f func(*wal.WAL) (T, error)) (T, error) {
	for {
		l.mu.RLock()
		if l.wal != nil {
			defer l.mu.RUnlock()
			return f(l.wal)
		}
		back := l.reopened
		l.mu.RUnlock()
		select {
		case <-back:
		case <-l.closing:
			runtime.Goexit() // raft is shutting down, and would panic on an error
		}
	}
}

// write calls f to write to the log or its stable values, and shuts the gate if that hangs.
func (l *Log) write(f func(*wal.WAL) error) error {
	err := l.cfg.Gate.Watch(func() error {
		l.mu.RLock()
		defer l.mu.RUnlock()
		if l.wal == nil {
			return errDiskFull
		}
		return f(l.wal)
	})
	switch {
	case err == nil, l.damaged == nil, errors.Is(err, errDiskFull), errors.Is(err, wal.ErrClosed):
		return err
	case durable.IsFull(err), errors.Is(err, wal.ErrSealed): // ErrSealed: raft-wal could not create the next segment
		l.reopen(err)
		return errDiskFull
	default:
		l.damaged(fmt.Errorf(
			"the raft log in %s cannot be written: %w. This server stops, because the content of the log is unknown now. "+
				"Check the disk, then start the server again", l.cfg.Dir, err))
		return err
	}
}

var errDiskFull = errors.New("the disk is full: free space in the data directory")

// reopenInterval is the time between attempts to reopen the log while the disk is full.
const reopenInterval = 500 * time.Millisecond

// reopen closes the log, and opens it again as soon as the disk has room.
func (l *Log) reopen(cause error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.wal == nil {
		return
	}
	if err := l.wal.Close(); err != nil {
		l.cfg.Logger.Warn("failed to close the raft log after a failed write; it is opened again",
			zap.String("directory", l.cfg.Dir), zap.Error(err))
	}
	l.wal, l.reopened = nil, make(chan struct{})
	release := l.cfg.Gate.Hold("the raft log cannot be written: " + cause.Error() + "; free some space on the disk of " + l.cfg.Dir)
	l.cfg.Run(func() {
		defer release()
		tick := time.NewTicker(reopenInterval)
		defer tick.Stop()
		for {
			select {
			case <-tick.C:
			case <-l.closing:
				return
			}
			w, err := l.reopenWAL()
			switch {
			case err == nil:
				l.mu.Lock()
				l.wal = w
				close(l.reopened)
				l.mu.Unlock()
				return
			case !durable.IsFull(err):
				l.damaged(err)
				return
			}
		}
	})
}

// reopenWAL opens the log and deletes any entries left by the failed write, because raft believes
// they were not stored.
func (l *Log) reopenWAL() (*wal.WAL, error) {
	w, err := l.open(false)
	if err != nil {
		return nil, err
	}
	last, err := w.LastIndex()
	if acked := l.cfg.Mark.Get().Acked; err == nil && last > acked {
		err = w.DeleteRange(acked+1, last)
	} else if err == nil && last < acked {
		err = &Damage{Path: l.cfg.Dir, What: fmt.Sprintf("entries up to %d were stored, but the log now ends at %d", acked, last)}
	}
	if err == nil { // check that the stable store is writable too
		var term uint64
		if term, err = w.GetUint64(keyCurrentTerm); err == nil {
			err = w.SetUint64(keyCurrentTerm, term)
		}
	}
	if err != nil {
		return nil, errors.Join(err, w.Close())
	}
	return w, nil
}

// NonCommands returns the tracker of entries that raft does not pass to the FSM.
func (l *Log) NonCommands() *NonCommands { return &l.nonCommands }

func (l *Log) FirstIndex() (uint64, error) { return reading(l, (*wal.WAL).FirstIndex) }

func (l *Log) LastIndex() (uint64, error) { return reading(l, (*wal.WAL).LastIndex) }

// IsMonotonic implements raft.MonotonicLogStore.
func (l *Log) IsMonotonic() bool { return true }

func (l *Log) Get(key []byte) ([]byte, error) {
	return reading(l, func(w *wal.WAL) ([]byte, error) { return w.Get(key) })
}

func (l *Log) GetUint64(key []byte) (uint64, error) {
	return reading(l, func(w *wal.WAL) (uint64, error) { return w.GetUint64(key) })
}

func (l *Log) Set(key, value []byte) error {
	return l.write(func(w *wal.WAL) error { return w.Set(key, value) })
}

// SetUint64 implements raft.StableStore. raft panics if it cannot write its term, so that write
// waits while the disk is full.
func (l *Log) SetUint64(key []byte, value uint64) error {
	set := func(w *wal.WAL) error { return w.SetUint64(key, value) }
	if l.damaged == nil || !bytes.Equal(key, keyCurrentTerm) {
		return l.write(set)
	}
	if l.writeRetrying(set) != nil {
		<-l.closing // l.damaged is shutting the store down
		runtime.Goexit()
	}
	return nil
}

// writeRetrying is like write but keeps retrying while the disk is full.
func (l *Log) writeRetrying(f func(*wal.WAL) error) error {
	for {
		err := l.write(f)
		if l.damaged == nil || !errors.Is(err, errDiskFull) {
			return err
		}
		_, _ = l.LastIndex() // blocks until the log is reopened or the store closes
		select {
		case <-l.closing:
			runtime.Goexit()
		default:
		}
	}
}

func (l *Log) StoreLog(log *raft.Log) error { return l.StoreLogs([]*raft.Log{log}) }

func (l *Log) StoreLogs(logs []*raft.Log) error {
	if len(logs) == 0 {
		return nil
	}
	committed := l.committed()
	copies, sealed := make([]raft.Log, len(logs)), make([]*raft.Log, len(logs))
	size := 0
	for _, log := range logs {
		size += len(log.Extensions) + trailerSize
	}
	trails := make([]byte, 0, size)
	for i, log := range logs {
		begin := len(trails)
		trails = appendTrailer(trails, log, committed)
		copies[i], sealed[i] = *log, &copies[i]
		copies[i].Extensions = trails[begin:len(trails):len(trails)]
		l.nonCommands.Add(log)
	}
	write := l.write
	if l.truncated.Load() {
		write = l.writeRetrying
	}
	begun := time.Now()
	err := write(func(w *wal.WAL) error {
		err := l.cfg.Faults("log")
		if err == nil {
			err = w.StoreLogs(sealed)
		}
		if err == nil {
			err = l.cfg.Mark.Set(logs[len(logs)-1].Index, committed, false)
		}
		return err
	})
	if err == nil {
		l.truncated.Store(false)
		l.cfg.Metrics.Timer(metrics.RaftDiskWrite).Since(begun)
	}
	return err
}

// GetLog implements raft.LogStore. Once raft is running, a corrupt entry is not returned as an error,
// because raft would panic and bury the error's recovery instructions. Instead, GetLog reports the
// error to the store and blocks until the store is closed.
func (l *Log) GetLog(index uint64, log *raft.Log) error {
	_, err := l.Read(index, log)
	if l.damaged != nil && IsDamage(err) {
		l.damaged(err)
		<-l.closing
		runtime.Goexit()
	}
	return err
}

// Read reads and verifies an entry. It returns the commit index at the time the entry was stored.
func (l *Log) Read(index uint64, log *raft.Log) (committed uint64, err error) {
	peeked := l.peek.Load()
	if committed, err = l.read(index, log); err != nil && peeked {
		l.peek.Store(false) // retry with full-size reads before reporting damage
		return l.read(index, log)
	}
	return committed, err
}

func (l *Log) read(index uint64, log *raft.Log) (committed uint64, err error) {
	defer func() {
		if p := recover(); p != nil { // raft-wal's codec panics on invalid length fields
			err = l.DamageAt(index, fmt.Sprint(p), nil)
		}
	}()
	_, err = reading(l, func(w *wal.WAL) (struct{}, error) { return struct{}{}, w.GetLog(index, log) })
	if err != nil {
		if errors.Is(err, raft.ErrLogNotFound) || errors.Is(err, wal.ErrClosed) {
			return 0, err
		}
		return 0, l.DamageAt(index, "it cannot be read", err)
	}
	if log.Index != index {
		return 0, l.DamageAt(index, fmt.Sprintf("entry %d is in its place", log.Index), nil)
	}
	if committed, err = cutTrailer(log); err != nil {
		return 0, l.DamageAt(index, err.Error(), nil)
	}
	return committed, nil
}

// cutTrailer verifies and removes the trailer of an entry. It returns the commit index at the time the entry was stored.
func cutTrailer(log *raft.Log) (committed uint64, _ error) {
	n := len(log.Extensions) - trailerSize
	if n < 0 || (log.Extensions[n] != trailerVersion && log.Extensions[n] != trailerUntimed) {
		return 0, errors.New("its checksum is missing")
	}
	trailer := log.Extensions[n:]
	log.Extensions = log.Extensions[:n:n]
	if n == 0 {
		log.Extensions = nil
	}
	committed = binary.LittleEndian.Uint64(trailer[1:])
	if checksum(log, committed, trailer[0]) != binary.LittleEndian.Uint32(trailer[9:]) {
		return 0, errors.New("its checksum is wrong")
	}
	return committed, nil
}

// DeleteRange implements raft.LogStore. raft cannot recover from a failure to truncate the log's
// tail: it assumes that the deleted entries still exist, and drops out of the cluster until
// restarted. Both the truncation and the write of the replacement entries therefore block while the
// disk is full.
func (l *Log) DeleteRange(first, last uint64) error {
	end, err := l.LastIndex()
	if err != nil {
		return err
	}
	if end == 0 {
		// The log is empty, so do not lower the Mark (the highest stored index). After a restore, raft compacts the empty log
		// concurrently with storing the next entry, which the Mark may already cover.
		if l.cfg.Emptied != nil {
			l.cfg.Emptied()
		}
		return nil
	}
	if last < end || first > end {
		return l.write(func(w *wal.WAL) error { return w.DeleteRange(first, last) })
	}
	// Lower the mark first, so that it never points past the end of the log.
	begin, err := l.FirstIndex()
	if err != nil {
		return err
	}
	acked := uint64(0)
	if first > begin {
		acked = first - 1
	}
	if err := l.cfg.Mark.Set(acked, min(l.committed(), acked), true); err != nil {
		return err
	}
	err = l.writeRetrying(func(w *wal.WAL) error {
		if end, err := w.LastIndex(); err != nil || end < first {
			return err // deleted by the first attempt or by reopenWAL
		}
		return w.DeleteRange(first, last)
	})
	l.truncated.Store(err == nil)
	if committed := l.committed(); err == nil && first > begin && first <= committed && l.cfg.Truncated != nil {
		l.cfg.Truncated(first, committed)
	}
	if err == nil && first <= begin && l.cfg.Emptied != nil {
		l.cfg.Emptied()
	}
	return err
}

// Close records the commit index in the mark, syncs the mark, and closes the log. If Start was never
// called, nothing is written.
func (l *Log) Close() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	var err error
	if l.wal != nil {
		err = l.wal.Close()
	}
	if l.damaged != nil {
		m := l.cfg.Mark.Get()
		err = errors.Join(err, l.cfg.Mark.Set(m.Acked, max(m.Committed, min(l.committed(), m.Acked)), true))
	}
	return errors.Join(err, l.cfg.Mark.Close())
}

// DamageAt returns a Damage error for the entry at index, naming the segment file that contains it.
func (l *Log) DamageAt(index uint64, what string, err error) error {
	return &Damage{Path: l.SegmentOf(index), What: fmt.Sprintf("log entry %d: %s", index, what), Err: err}
}

// SegmentOf returns the path of the segment file that contains the entry at index, judging by the
// base index in each file's name.
func (l *Log) SegmentOf(index uint64) string {
	best := l.cfg.Dir
	entries, err := os.ReadDir(l.cfg.Dir)
	if err != nil {
		return best
	}
	for _, e := range entries { // sorted by name, and so by first index
		var base, id uint64
		if n, _ := fmt.Sscanf(e.Name(), "%020d-%016x.wal", &base, &id); n == 2 && base <= index {
			best = filepath.Join(l.cfg.Dir, e.Name())
		}
	}
	return best
}

// appendTrailer appends an entry's Extensions and its trailer to b.
func appendTrailer(b []byte, log *raft.Log, committed uint64) []byte {
	b = append(append(b, log.Extensions...), trailerVersion)
	b = binary.LittleEndian.AppendUint64(b, committed)
	return binary.LittleEndian.AppendUint32(b, checksum(log, committed, trailerVersion))
}

// checksum returns a CRC of all fields of an entry. It includes their lengths, so that a shifted
// field boundary is detected.
func checksum(log *raft.Log, committed uint64, version byte) uint32 {
	var head [5*8 + 1]byte
	binary.LittleEndian.PutUint64(head[0:], log.Index)
	binary.LittleEndian.PutUint64(head[8:], log.Term)
	binary.LittleEndian.PutUint64(head[16:], uint64(len(log.Data)))
	binary.LittleEndian.PutUint64(head[24:], uint64(len(log.Extensions)))
	binary.LittleEndian.PutUint64(head[32:], committed)
	head[40] = byte(log.Type)
	sum := crc32.Update(0, castagnoli, head[:])
	sum = crc32.Update(sum, castagnoli, log.Data)
	if version != trailerUntimed {
		var at [16]byte                                                // the time as raft-wal writes it
		if b, err := log.AppendedAt.AppendBinary(at[:0]); err == nil { // raft-wal cannot store a time that fails to encode
			sum = crc32.Update(sum, castagnoli, b)
		}
	}
	return crc32.Update(sum, castagnoli, log.Extensions)
}
