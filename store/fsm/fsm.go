package fsm

import (
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"

	"github.com/fxamacker/cbor/v2"
	"github.com/hashicorp/raft"

	"consul.internal/store/state"
)

// FSM applies the log to the state. raft calls it from one goroutine.
//
// It reads no clock and no configuration, so the same entries produce the same state on every
// server. An entry that it cannot apply stops it permanently, because this server would
// otherwise differ from the others.
type FSM struct {
	state       *state.State
	codec       codec
	commands    map[Type]command
	image       image
	sumEncoding cbor.EncMode
	fail        func(error)
	trimmer     trimmer
	// checkpoint is the callback set by OnCheckpoint, or nil.
	checkpoint func(index uint64, c Checkpoint, snap *state.Snapshot)
	// rewound is the callback set by OnRewind, or nil.
	rewound func(first, last uint64)

	feedHeldUntil atomic.Uint64 // index at which to release the feed; 0 if the feed is not held
	stopped       error         // why the FSM has stopped
	applied       atomic.Uint64
	progress      progress
}

// New returns an FSM that applies entries to st, which must be empty. If a fatal error stops the
// FSM, it is passed to fail.
func New(st *state.State, fail func(error)) (*FSM, error) {
	commands, err := newCodec(maxNesting)
	if err != nil {
		return nil, err
	}
	images, err := newCodec(snapshotNesting)
	if err != nil {
		return nil, err
	}
	sums, err := newSumEncoding()
	if err != nil {
		return nil, err
	}
	return &FSM{state: st, codec: commands, commands: newCommands(commands), image: image{images}, sumEncoding: sums, fail: fail}, nil
}

// Applied returns the index of the last entry applied to the state.
func (f *FSM) Applied() uint64 { return f.applied.Load() }

// SetApplied records that the state reflects all entries up to index. It is needed because raft does
// not pass every entry to the FSM.
func (f *FSM) SetApplied(index uint64) {
	f.applied.Store(max(f.applied.Load(), index))
	f.progress.advance(index)
}

// Stopped returns the error that stopped the FSM, or nil. It must not be called while raft
// runs.
func (f *FSM) Stopped() error { return f.stopped }

// Wait blocks until the entry at index is applied, or stop or cancel is closed. It reports
// whether the entry is applied.
func (f *FSM) Wait(index uint64, stop, cancel <-chan struct{}) bool {
	return f.progress.wait(index, stop, cancel)
}

// Reset empties the state. No goroutine may be in Wait.
func (f *FSM) Reset() error {
	f.stopped = nil
	f.applied.Store(0)
	f.progress.reset()
	return f.state.Restore().Commit(0)
}

// HoldFeed withholds changes from the feed until all entries up to index are applied, and then sends
// the whole state. Views thus keep their contents while a reset state is being refetched. HoldFeed
// must not be called while raft is running.
func (f *FSM) HoldFeed(index uint64) {
	f.state.HoldFeed()
	f.feedHeldUntil.Store(index)
}

// HoldsFeed reports whether the feed still waits for the index of HoldFeed.
func (f *FSM) HoldsFeed() bool { return f.feedHeldUntil.Load() > 0 }

// releaseFeed resumes the feed once the index passed to HoldFeed is reached. It runs on raft's
// goroutine.
func (f *FSM) releaseFeed() {
	if until := f.feedHeldUntil.Load(); until > 0 && f.applied.Load() >= until {
		f.state.ReleaseFeed()
		f.feedHeldUntil.Store(0)
	}
}

// WriteImage encodes snap, the state as of the given log index, to w.
func (f *FSM) WriteImage(w io.Writer, snap *state.Snapshot, index uint64) error {
	return f.image.write(w, snap, index)
}

// ReadImage replaces the contents of st with the snapshot read from r, and returns the snapshot's
// index.
func (f *FSM) ReadImage(r io.Reader, st *state.State) (index uint64, err error) {
	return f.image.read(r, st)
}

// Result is the outcome of applying a command, as returned by raft.ApplyFuture.Response.
type Result struct {
	Value any
	Err   error
}

func (f *FSM) Apply(log *raft.Log) any { return f.ApplyBatch([]*raft.Log{log})[0] }

// ApplyBatch implements raft.BatchingFSM.
func (f *FSM) ApplyBatch(logs []*raft.Log) []any {
	out := make([]any, len(logs))
	for i := 0; i < len(logs); {
		if list := f.decodeBatch(logs[i:]); len(list) > 0 {
			i += f.applyTogether(list, out[i:])
			continue
		}
		out[i] = f.apply(logs[i])
		i++
	}
	f.releaseFeed()
	f.progress.advance(f.applied.Load())
	return out
}

func (f *FSM) apply(log *raft.Log) (r Result) {
	switch {
	case f.stopped != nil:
		return Result{Err: f.stopped}
	case log.Index <= f.applied.Load():
		return Result{} // already replayed before raft started
	case log.Type != raft.LogCommand:
		f.applied.Store(log.Index)
		return Result{}
	}
	_, err := f.decode(log.Data)
	return Result{Err: f.stop(log.Index, err)} // only undecodable commands get here; applyTogether handles the rest
}

// decodeBatch decodes the longest prefix of logs that consists of valid, unapplied commands.
func (f *FSM) decodeBatch(logs []*raft.Log) []decodedEntry {
	var list []decodedEntry
	for _, log := range logs {
		if f.stopped != nil || log.Index <= f.applied.Load() || log.Type != raft.LogCommand {
			break
		}
		do, err := f.decode(log.Data)
		if err != nil {
			break
		}
		list = append(list, decodedEntry{log.Index, do, log.AppendedAt})
	}
	return list
}

// applyTogether applies a prefix of list in a single transaction, which is much cheaper than one
// transaction per entry. It returns the number of entries applied.
func (f *FSM) applyTogether(list []decodedEntry, out []any) int {
	tx := f.state.Begin(list[0].index)
	var value any
	for i, p := range list {
		if i > 0 {
			tx.Next(p.index)
		}
		tx.SetAppended(p.appended)
		var err error
		if value, err = p.do(tx); err != nil {
			tx.Abort()
			if i > 0 {
				return f.applyTogether(list[:i], out) // repeat without the failed entry, which must not change anything
			}
			out[0] = Result{value, err}
			f.applied.Store(p.index)
			return 1
		}
		out[i] = Result{Value: value}
		if _, ok := value.(Checkpoint); ok { // a checkpoint must end the transaction
			list = list[:i+1]
			break
		}
	}
	tx.Commit()
	last := list[len(list)-1].index
	f.applied.Store(last)
	f.notifyCheckpoint(last, value)
	return len(list)
}

// stop stops the FSM permanently at an entry that this version does not understand.
func (f *FSM) stop(index uint64, err error) error {
	f.stopped = fmt.Errorf(
		"raft log entry %d: %w. This server stops here, nothing was changed; run it with the version that its cluster runs", index, err)
	f.fail(f.stopped)
	return f.stopped
}

func (f *FSM) Snapshot() (raft.FSMSnapshot, error) {
	if f.stopped != nil {
		return nil, f.stopped
	}
	return &fsmSnapshot{image: f.image, snap: f.state.Snapshot(), applied: f.applied.Load()}, nil
}

// OnRewind registers a callback that receives the range of applied entries undone by restoring an
// older snapshot. It must be called before raft starts.
func (f *FSM) OnRewind(rewound func(first, last uint64)) { f.rewound = rewound }

// Restore implements raft.FSM. It changes the state only after the whole snapshot was read and
// verified.
func (f *FSM) Restore(r io.ReadCloser) error {
	index, err := f.image.read(r, f.state)
	if err = errors.Join(err, r.Close()); err != nil {
		return err
	}
	if was := f.applied.Swap(index); was > index && f.rewound != nil {
		f.rewound(index+1, was)
	}
	f.releaseFeed()
	f.progress.advance(index)
	return nil
}

type fsmSnapshot struct {
	image   image
	snap    *state.Snapshot
	applied uint64
}

func (s *fsmSnapshot) Persist(sink raft.SnapshotSink) error {
	if err := s.image.write(sink, s.snap, s.applied); err != nil {
		return errors.Join(err, sink.Cancel())
	}
	return sink.Close()
}

// Release implements raft.FSMSnapshot. There is nothing to release but memory.
func (s *fsmSnapshot) Release() {}

// progress lets goroutines wait for an index.
type progress struct {
	mu      sync.Mutex
	index   uint64
	waiting map[chan struct{}]uint64
}

func (p *progress) advance(index uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.index = max(p.index, index)
	for ch, want := range p.waiting {
		if want <= p.index {
			close(ch)
			delete(p.waiting, ch)
		}
	}
}

// reset sets the index to 0. No goroutine may be waiting.
func (p *progress) reset() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.index = 0
}

// wait blocks until the index is reached, or stop or cancel is closed. It reports whether the
// index is reached.
func (p *progress) wait(index uint64, stop, cancel <-chan struct{}) bool {
	p.mu.Lock()
	if p.index >= index {
		p.mu.Unlock()
		return true
	}
	if p.waiting == nil {
		p.waiting = map[chan struct{}]uint64{}
	}
	ch := make(chan struct{})
	p.waiting[ch] = index
	p.mu.Unlock()
	select {
	case <-ch:
		return true
	case <-stop:
	case <-cancel:
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.waiting, ch)
	return p.index >= index
}
