package observe

import (
	"bytes"
	"cmp"
	"hash/maphash"
	"slices"
	"sync"
	"time"

	"github.com/miekg/dns"
)

const (
	// A window tracks sets*ways names in 300 KB, which is enough to keep the hundred most frequent
	// names from being evicted.
	sets = 128
	ways = 8
	// MaxNames is the maximum number of names in a Summary.
	MaxNames = 2 * sets * ways
	// windowTime is the length of a window. Summary covers the current and the previous one.
	windowTime = 10 * time.Minute
	// maxKey is the maximum length of a key: a wire-format name plus a two-byte type.
	maxKey = 255 + 2
)

// Top counts the most frequent queries in bounded memory. A new query replaces the least
// frequent one in its set and inherits its count (space-saving; Metwally, Agrawal, El Abbadi,
// 2005). Counts are never too low, and too high by at most Count.Surplus.
type Top struct {
	seed maphash.Seed

	mu                sync.Mutex
	current, previous *window
}

type window struct {
	began time.Time
	total uint64
	slots [sets][ways]slot
}

type slot struct {
	count, surplus uint64
	hash           uint64
	rcode          uint8
	stale          bool
	n              uint16 // length of key
	key            [maxKey]byte
}

func NewTop() *Top { return &Top{seed: maphash.MakeSeed()} }

// Add counts a query n times. Its key is the folded name in wire format, followed by the type.
// Add does not wait: it skips the query while another goroutine holds the lock.
func (t *Top) Add(key []byte, rcode int, stale bool, n int, now time.Time) {
	if len(key) > maxKey || n <= 0 || !t.mu.TryLock() {
		return
	}
	defer t.mu.Unlock()
	t.rotate(now)
	w := t.current
	w.total += uint64(n)
	h := maphash.Bytes(t.seed, key)
	set := &w.slots[h%sets]
	least := &set[0]
	for i := range set {
		s := &set[i]
		if s.hash == h && bytes.Equal(s.key[:s.n], key) {
			s.count += uint64(n)
			s.rcode, s.stale = uint8(rcode), stale
			return
		}
		if s.count < least.count {
			least = s
		}
	}
	least.surplus = least.count
	least.count += uint64(n)
	least.hash, least.rcode, least.stale = h, uint8(rcode), stale
	least.n = uint16(copy(least.key[:], key))
}

// rotate starts a new window when the current one is over.
func (t *Top) rotate(now time.Time) {
	if t.current != nil && now.Sub(t.current.began) < windowTime {
		return
	}
	spare := t.previous
	if spare == nil {
		spare = new(window)
	}
	t.previous, t.current = t.current, spare
	spare.began, spare.total = now, 0
	clear(spare.slots[:])
	if t.previous != nil && now.Sub(t.previous.began) >= 2*windowTime {
		clear(t.previous.slots[:]) // no queries for a whole window
		t.previous.began, t.previous.total = now, 0
	}
}

// Summary lists the most frequent queries over a recent period.
type Summary struct {
	Since     time.Time // start of the period
	Seconds   float64   // length of the period
	Questions uint64    // total number of queries in the period
	Names     []Count   // most frequent first
}

// Count is the number of queries for a name and type.
type Count struct {
	Name      string
	Type      string
	Questions uint64
	Surplus   uint64 // maximum amount by which Questions is overestimated
	Status    string // response code of the latest reply
	Stale     bool   `json:",omitempty"` // the latest reply was stale
}

func minTime(a, b time.Time) time.Time {
	if b.Before(a) {
		return b
	}
	return a
}

// Summary returns the n most frequent queries of the last ten to twenty minutes.
func (t *Top) Summary(n int, now time.Time) Summary {
	out := Summary{Since: now, Names: []Count{}}
	by := map[string]*slot{}
	var keys []string
	t.mu.Lock()
	if t.current != nil {
		t.rotate(now)
	}
	for _, w := range []*window{t.current, t.previous} {
		if w == nil {
			continue
		}
		out.Since = minTime(out.Since, w.began)
		out.Questions += w.total
		for i := range w.slots {
			for j := range w.slots[i] {
				s := &w.slots[i][j]
				if s.count == 0 {
					continue
				}
				key := string(s.key[:s.n])
				if have := by[key]; have != nil {
					have.count += s.count
					have.surplus += s.surplus
					continue
				}
				c := *s
				by[key] = &c
				keys = append(keys, key)
			}
		}
	}
	t.mu.Unlock()
	out.Seconds = now.Sub(out.Since).Seconds()
	slices.SortFunc(keys, func(a, b string) int {
		x, y := by[a], by[b]
		return cmp.Or(cmp.Compare(y.count-y.surplus, x.count-x.surplus), cmp.Compare(a, b))
	})
	for _, key := range keys[:min(max(n, 0), len(keys))] {
		s := by[key]
		name, at, err := dns.UnpackDomainName([]byte(key), 0)
		if err != nil || len(key) != at+2 {
			continue // invalid key
		}
		out.Names = append(out.Names, Count{
			Name: name, Type: dns.Type(uint16(key[at])<<8 | uint16(key[at+1])).String(),
			Questions: s.count, Surplus: s.surplus, Status: Status(int(s.rcode)), Stale: s.stale,
		})
	}
	return out
}
