package fastpath

import (
	"hash/maphash"
	"math/rand/v2"
	"sync"
	"sync/atomic"
)

// Config sets the memory limit of a Table.
type Config struct {
	Bytes int // approximate memory for all entries
}

func DefaultConfig() Config {
	return Config{
		Bytes: 64 << 20, // about 250,000 queries with three records each
	}
}

// Table is a hash table of packed answers, keyed by query. Readers never lock or block.
type Table struct {
	cfg  Config
	seed maphash.Seed
	// slots is an open-addressing hash table. Its length is a power of two, and it is kept at most
	// half full so that probing always terminates. Growing the table replaces the slice.
	slots atomic.Pointer[[]atomic.Pointer[Entry]]

	mu    sync.Mutex // held by writers
	used  int
	bytes int
}

// minSlots is the initial number of slots, enough for a small catalog.
const minSlots = 1 << 10

func New(cfg Config) *Table {
	t := &Table{cfg: cfg, seed: maphash.MakeSeed()}
	slots := make([]atomic.Pointer[Entry], minSlots)
	t.slots.Store(&slots)
	return t
}

// Probe is a single lookup in a batch passed to Find.
type Probe struct {
	Key   []byte
	Entry *Entry // set by Find; nil if Key was not found
	hash  uint64
}

// Find looks up several keys. It performs each step for all keys before the next step, so that
// the CPU fetches all slots from memory at the same time.
func (t *Table) Find(probes []Probe) {
	slots := *t.slots.Load()
	mask := uint64(len(slots) - 1)
	for i := range probes {
		p := &probes[i]
		p.hash = maphash.Bytes(t.seed, p.Key)
	}
	for i := range probes {
		p := &probes[i]
		p.Entry = slots[p.hash&mask].Load()
	}
	for i := range probes {
		p := &probes[i]
		if e := p.Entry; e == nil || !e.matches(p.hash, p.Key) {
			p.Entry = find(slots, p.hash, p.Key)
		}
	}
}

func find(slots []atomic.Pointer[Entry], hash uint64, key []byte) *Entry {
	mask := uint64(len(slots) - 1)
	for at := hash & mask; ; at = (at + 1) & mask {
		e := slots[at].Load()
		if e == nil || e.matches(hash, key) {
			return e
		}
	}
}

// Put stores an answer and replaces an earlier one for the same key. If the table is full,
// entries that are no longer valid are removed first.
func (t *Table) Put(key, answer []byte, m Validity, valid func(*Entry) bool) error {
	hash := maphash.Bytes(t.seed, key)
	e, err := newEntry(hash, key, answer, m)
	if err != nil {
		return err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	slots := *t.slots.Load()
	if t.isFull(slots, e) {
		slots = t.rebuild(valid)
	}
	t.store(slots, e)
	return nil
}

// maxQuickRebuild is the number of slots up to which a rebuild takes less than a millisecond.
const maxQuickRebuild = 1 << 13

// TryPut is like Put, but stores nothing if it would have to wait for another writer, or to rebuild a large table.
func (t *Table) TryPut(key, answer []byte, m Validity, valid func(*Entry) bool) {
	e, err := newEntry(maphash.Bytes(t.seed, key), key, answer, m)
	if err != nil || !t.mu.TryLock() {
		return
	}
	defer t.mu.Unlock()
	slots := *t.slots.Load()
	if t.isFull(slots, e) {
		if len(slots) > maxQuickRebuild {
			return
		}
		slots = t.rebuild(valid)
	}
	t.store(slots, e)
}

// isFull reports whether the table must be rebuilt before it takes e. The caller holds t.mu.
func (t *Table) isFull(slots []atomic.Pointer[Entry], e *Entry) bool {
	return 2*(t.used+1) > len(slots) || t.bytes+int(e.size) > t.cfg.Bytes
}

// store puts an entry into its slot. The caller holds t.mu.
func (t *Table) store(slots []atomic.Pointer[Entry], e *Entry) {
	mask := uint64(len(slots) - 1)
	for at := e.hash & mask; ; at = (at + 1) & mask {
		old := slots[at].Load()
		if old == nil {
			t.used++
		} else if old.matches(e.hash, e.key()) {
			t.bytes -= int(old.size)
		} else {
			continue
		}
		t.bytes += int(e.size)
		slots[at].Store(e)
		return
	}
}

// rebuild removes invalid entries. If the valid entries exceed three quarters of the memory
// limit, it also evicts half of them at random. Readers use the old slots in the meantime.
func (t *Table) rebuild(valid func(*Entry) bool) []atomic.Pointer[Entry] {
	old := *t.slots.Load()
	var kept []*Entry
	bytes := 0
	for i := range old {
		if e := old[i].Load(); e != nil && valid(e) {
			kept = append(kept, e)
			bytes += int(e.size)
		}
	}
	if bytes > t.cfg.Bytes/4*3 {
		rand.Shuffle(len(kept), func(i, j int) { kept[i], kept[j] = kept[j], kept[i] })
		kept = kept[:len(kept)/2]
	}
	n := minSlots
	for n < 4*(len(kept)+1) { // let the entry count double before the next rebuild
		n *= 2
	}
	slots := make([]atomic.Pointer[Entry], n)
	t.used, t.bytes = 0, 0
	for _, e := range kept {
		t.store(slots, e)
	}
	t.slots.Store(&slots)
	return slots
}
