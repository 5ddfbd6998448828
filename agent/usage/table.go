// Package usage records which names an agent is asked for.
//
// DNS and HTTP write to a Table, and the servers read it when an operator asks. Neither waits for the File.
package usage

import (
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"consul.internal/internal/notify"
	"consul.internal/model/lookups"
)

const (
	chunkRows = 256
	// maxUnsure is the size up to which the table takes names that may not exist. A flood during an outage leaves room for real names.
	maxUnsure = lookups.MaxKeys / 2
	// RowLife is how long a caller may keep a Row. Its number is given to another name much later than that.
	RowLife = 24 * time.Hour
)

// Row is the number of a name in a Table. The zero value records nothing.
type Row uint32

// overflow is the row of all names that have found no room.
const overflow Row = 1

// stamp is a time in Unix seconds, or 0 for never.
type stamp = uint32

func stampOf(t time.Time) stamp { return stamp(max(t.Unix(), 1)) }

func raise(s *atomic.Uint32, to stamp) {
	for old := s.Load(); old < to && !s.CompareAndSwap(old, to); old = s.Load() {
	}
}

type row struct {
	last     [lookups.Ways]atomic.Uint32
	sources  atomic.Pointer[sources] // nil unless the mode is lookups.Addresses
	allotted stamp                   // guarded by Table.mu
}

func (r *row) latest() (latest stamp) {
	for way := range r.last {
		latest = max(latest, r.last[way].Load())
	}
	return latest
}

// openRead is a kind of blocking query that is in progress.
type openRead struct {
	hit  lookups.Hit
	from netip.Addr
}

// Table records when each name was last looked up. A nil *Table records nothing.
type Table struct {
	chunks  [lookups.MaxKeys/chunkRows + 1]atomic.Pointer[[chunkRows]row] // never freed, so Touch needs no lock
	own     atomic.Pointer[[]address]
	changed chan struct{} // signals a change of the mode; capacity 1

	mu          sync.Mutex
	mode        lookups.Mode
	rows        map[lookups.Key]Row
	free        []Row
	open        map[openRead]int
	since       stamp     // when the recording began
	interrupted stamp     // the last start before which lookups may be lost
	started     stamp     // of this process
	clock       time.Time // the last reading
	loading     bool      // the file is not merged yet
}

// NewTable returns an empty table. A File makes it outlast the process.
func NewTable(mode lookups.Mode) *Table {
	now := time.Now()
	t := &Table{
		mode: mode, rows: map[lookups.Key]Row{}, open: map[openRead]int{}, changed: make(chan struct{}, 1),
		since: stampOf(now), started: stampOf(now), clock: now,
	}
	t.chunks[0].Store(new([chunkRows]row))
	t.SetOwn(nil)
	return t
}

// SetOwn sets the addresses that count as this machine, besides loopback.
func (t *Table) SetOwn(addresses []netip.Addr) {
	own := make([]address, len(addresses))
	for i, a := range addresses {
		own[i] = addressOf(a)
	}
	t.own.Store(&own)
}

// SetMode changes what is recorded, and forgets what the new mode does not keep. Callers must then drop their rows.
func (t *Table) SetMode(mode lookups.Mode) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if mode == t.mode {
		return
	}
	if t.mode == lookups.Off {
		t.since = stampOf(time.Now())
	}
	t.mode = mode
	for key, n := range t.rows {
		if t.at(n).sources.Store(nil); mode == lookups.Off {
			t.release(key)
		}
	}
	notify.Signal(t.changed)
}

func (t *Table) at(n Row) *row { return &t.chunks[n/chunkRows].Load()[n%chunkRows] }

// Allot returns the row of a name. A missing name gets no new row.
func (t *Table) Allot(hit lookups.Hit) Row {
	if t == nil || hit == (lookups.Hit{}) {
		return 0
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.allot(hit, stampOf(time.Now()))
}

// TryAllot is like Allot, but reports false instead of waiting for the lock, which is held while the table is copied.
func (t *Table) TryAllot(hit lookups.Hit) (Row, bool) {
	if t == nil || hit == (lookups.Hit{}) {
		return 0, true
	}
	if !t.mu.TryLock() {
		return 0, false
	}
	defer t.mu.Unlock()
	return t.allot(hit, stampOf(time.Now())), true
}

func (t *Table) allot(hit lookups.Hit, now stamp) Row {
	n, known := t.rows[hit.Key]
	switch {
	case known:
	case hit.Presence == lookups.Missing:
		return 0
	case t.mode == lookups.Off, len(t.rows) >= lookups.MaxKeys, hit.Presence == lookups.Unsure && len(t.rows) >= maxUnsure:
		return overflow
	default:
		n = t.emptyRow()
		t.rows[hit.Key] = n
	}
	r := t.at(n)
	r.allotted = max(r.allotted, now)
	if t.mode == lookups.Addresses && r.sources.Load() == nil {
		s := new(sources)
		s.others.Store(max(r.last[lookups.ByDNS|lookups.FromOthers].Load(), r.last[lookups.ByHTTP|lookups.FromOthers].Load()))
		r.sources.Store(s)
	}
	return n
}

func (t *Table) emptyRow() Row {
	n := overflow + 1 + Row(len(t.rows))
	if last := len(t.free) - 1; last >= 0 {
		n, t.free = t.free[last], t.free[:last]
	}
	if chunk := &t.chunks[n/chunkRows]; chunk.Load() == nil {
		chunk.Store(new([chunkRows]row))
	}
	for way := range lookups.Ways {
		t.at(n).last[way].Store(0)
	}
	return n
}

func (t *Table) release(key lookups.Key) {
	t.at(t.rows[key]).sources.Store(nil)
	t.free = append(t.free, t.rows[key])
	delete(t.rows, key)
}

// Touch records a lookup. It takes no lock and allocates nothing.
func (t *Table) Touch(n Row, by lookups.Way, from netip.Addr, now time.Time) {
	if n == 0 {
		return
	}
	r, at := t.at(n), stampOf(now)
	if a := addressOf(from); !from.IsLoopback() && !slices.Contains(*t.own.Load(), a) {
		by |= lookups.FromOthers
		if s := r.sources.Load(); s != nil {
			s.add(a, by, at)
		}
	}
	raise(&r.last[by], at)
}

// Note is Allot and Touch in one.
func (t *Table) Note(by lookups.Way, from netip.Addr, hits ...lookups.Hit) {
	for _, hit := range hits {
		if n := t.Allot(hit); n != 0 {
			t.Touch(n, by, from, time.Now())
		}
	}
}

// Hold counts a blocking query over HTTP as a lookup that goes on until end is called.
func (t *Table) Hold(hit lookups.Hit, from netip.Addr) (end func()) {
	if t == nil {
		return func() {}
	}
	read := openRead{hit, from}
	count := func(n int) {
		t.mu.Lock()
		defer t.mu.Unlock()
		if t.open[read] += n; t.open[read] == 0 {
			delete(t.open, read)
		}
	}
	count(1)
	return func() { count(-1) }
}
