// Package failing finds the names that an agent's clients ask for in vain, although they had an answer.
//
// A name enters the Table with an A, AAAA or SRV answer. A lookup fails if it gets no records of a type that the name has had, and any
// answer clears the failures. Scanners, search domains and AAAA queries for IPv4 services therefore never count.
package failing

import (
	"cmp"
	"hash/maphash"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/miekg/dns"

	"consul.internal/acl"
)

const (
	// MaxNames is the capacity of a Table.
	MaxNames = 10_000
	buckets  = 1 << 14

	// A name is failing after minFailures lookups that span minSpan, until nobody has asked for silence.
	minFailures      = 3
	minSpan, silence = 25 * second, 5 * 60 * second
	// memory is how long a name stays after its last answer, and how long one without instances or records counts as failing.
	memory = 3600 * second
	// inUse protects a name from being displaced. With more names in use than the table holds, each query would otherwise displace one.
	inUse = 60 * second
	// evictions is the number of names that a full table drops at once, which spreads the cost of finding them.
	evictions = MaxNames / 50
)

// stamp counts the seconds since the table was created.
type stamp = int32

const second stamp = 1

// Key identifies a name as the clients of one datacenter see it. The zero value is no name.
type Key uint64

// Subject describes a name, and the right that a token needs to see it.
type Subject struct {
	Name, Datacenter string
	Resource         acl.Resource `json:"-"`
	Object           string       `json:"-"`
}

// Outcome is what a lookup has got.
type Outcome uint8

const (
	Answered Outcome = iota
	Failed           // no records, but the name has instances, or nobody knows
	Missing          // no records, because the name has no instance or record
)

type entry struct {
	key  Key
	next atomic.Pointer[entry]

	types                   atomic.Uint32 // the bits of the types that had an answer
	answered                atomic.Int32
	failures                atomic.Uint32 // since the last answer, up to minFailures
	firstFailed, lastFailed atomic.Int32
	missing                 atomic.Bool

	Subject
}

func (e *entry) isFailing(now stamp) bool {
	last := e.lastFailed.Load()
	return e.failures.Load() >= minFailures && last-e.firstFailed.Load() >= minSpan && now-last < silence
}

func (e *entry) isExpired(now stamp) bool { return now-e.answered.Load() > memory && !e.isFailing(now) }

func (e *entry) asked() stamp { return max(e.answered.Load(), e.lastFailed.Load()) }

// Table is a hash table whose readers take no lock. It is safe for concurrent use.
type Table struct {
	seed    maphash.Seed
	start   time.Time
	buckets [buckets]atomic.Pointer[entry]
	// fullUntil is the time before which no further name finds room.
	fullUntil atomic.Int32

	mu   sync.Mutex // held while a name is added or dropped
	size int
}

func NewTable() *Table { return &Table{seed: maphash.MakeSeed(), start: time.Now()} }

func (t *Table) stamp(now time.Time) stamp { return stamp(now.Sub(t.start) / time.Second) }

// bitOf returns 0 for a type that does not count.
func bitOf(qtype uint16) uint32 {
	switch qtype {
	case dns.TypeA:
		return 1
	case dns.TypeAAAA:
		return 2
	case dns.TypeSRV:
		return 4
	}
	return 0
}

// Counts reports whether lookups of a type count.
func Counts(qtype uint16) bool { return bitOf(qtype) != 0 }

// Key returns the key of a folded name in wire format. home is the client's datacenter, or "" for the agent's.
func (t *Table) Key(name []byte, home string) Key {
	key := maphash.Bytes(t.seed, name)
	if home != "" {
		key ^= maphash.String(t.seed, home)
	}
	return Key(key | 1<<63)
}

func (t *Table) find(key Key) *entry {
	e := t.buckets[key%buckets].Load()
	for e != nil && e.key != key {
		e = e.next.Load()
	}
	return e
}

// Has reports whether a name is in the table.
func (t *Table) Has(key Key) bool { return t.find(key) != nil }

// Note records a lookup. It takes no lock, and allocates nothing. It reports whether the caller should call Enter, because the name has
// an answer and there is room for it.
func (t *Table) Note(key Key, qtype uint16, outcome Outcome, at time.Time) (isNew bool) {
	e, bit := t.find(key), bitOf(qtype)
	if e == nil || bit == 0 {
		return outcome == Answered && bit != 0 && t.stamp(at) >= t.fullUntil.Load()
	}
	now := t.stamp(at)
	if outcome == Answered {
		if e.answered.Load() != now { // most lookups write nothing, and so share the cache line
			if e.isExpired(now) {
				e.types.Store(0)
			}
			e.answered.Store(now)
		}
		if e.types.Load()&bit == 0 {
			e.types.Or(bit)
		}
		if e.failures.Load() != 0 {
			e.failures.Store(0)
		}
		return false
	}
	if e.types.Load()&bit == 0 || e.isExpired(now) {
		return false
	}
	failures := e.failures.Load()
	if failures == 0 || now-e.lastFailed.Load() >= silence {
		failures = 0
		e.firstFailed.Store(now)
	}
	e.lastFailed.Store(now)
	e.missing.Store(outcome == Missing)
	e.failures.Store(min(failures+1, minFailures))
	return false
}

// Enter adds a name that has just had an answer, if there is room. It does nothing instead of waiting for another caller, because the next
// lookup tries again.
func (t *Table) Enter(key Key, s Subject, qtype uint16, at time.Time) {
	now := t.stamp(at)
	if t.Has(key) || now < t.fullUntil.Load() || !t.mu.TryLock() {
		return
	}
	defer t.mu.Unlock()
	if t.Has(key) || (t.size >= MaxNames && !t.makeRoom(now)) {
		return
	}
	e, bucket := &entry{key: key, Subject: s}, &t.buckets[key%buckets]
	e.types.Store(bitOf(qtype))
	e.answered.Store(now)
	e.next.Store(bucket.Load())
	bucket.Store(e)
	t.size++
}

func (t *Table) all(yield func(*entry) bool) {
	for i := range t.buckets {
		for e := t.buckets[i].Load(); e != nil; e = e.next.Load() {
			if !yield(e) {
				return
			}
		}
	}
}

// makeRoom drops the longest unasked names that are not failing, and reports whether there were any. The caller holds t.mu.
func (t *Table) makeRoom(now stamp) bool {
	type candidate struct {
		*entry
		asked stamp
	}
	var idle []candidate
	for e := range t.all {
		if asked := e.asked(); now-asked >= inUse && !e.isFailing(now) {
			idle = append(idle, candidate{e, asked})
		}
	}
	if len(idle) < evictions {
		t.fullUntil.Store(now + 10*second)
	}
	slices.SortFunc(idle, func(a, b candidate) int { return cmp.Compare(a.asked, b.asked) })
	for _, c := range idle[:min(len(idle), evictions)] {
		link := &t.buckets[c.key%buckets]
		for link.Load() != c.entry {
			link = &link.Load().next
		}
		link.Store(c.next.Load())
		t.size--
	}
	return len(idle) > 0
}
