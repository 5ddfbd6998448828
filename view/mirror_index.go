package view

import (
	"slices"
	"sync/atomic"
	"time"

	"consul.internal/internal/boottime"
)

// nameIndex holds a hash of every name in a datacenter, so that lookups of nonexistent names can
// be answered locally. The receiver fills it from a subscription of KindIndex. It may be missing, and is not used for DNS zones.
//
// A change of hashes, absent or dropped needs a publish before the mirror's mu is released. That lock guards all fields except
// published, version and the contents of hashes, which the DNS fast path reads.
type nameIndex struct {
	entry     *entry
	hashes    *nameSet // nil before the first event
	all       []uint64 // hashes as a slice, for a Relay; nil after a change
	dropped   Position // newest position of a removed entry whose name existed; an older index cannot prove absence
	absent    *value   // shared result for all nonexistent names; nil if there is no index
	refused   bool     // the server rejected the ACL token; resubscribe once the token works
	refusedAt time.Time

	published atomic.Pointer[absence] // nil without a name index
	version   atomic.Uint64           // incremented by each publish

	clock      boottime.Clock
	staleAfter time.Duration
}

// absence exposes the name index to lock-free readers. It is immutable except for the contents
// of hashes.
type absence struct {
	hashes  *nameSet
	proof   *value   // shared result for all nonexistent names
	dropped Position // copy of nameIndex.dropped
	parents bool     // whether any node name contains a dot
}

// maxNames is the maximum size of a name index: about 40 MB, and more names than a
// catalog has. Without an index, the mirror subscribes to each name that is looked up.
const maxNames = 1 << 20

// lacks reports whether a name is known not to exist. This requires an index that is fresh and
// no older than the name's entry e, if any.
func (x *nameIndex) lacks(hash uint64, e *entry) bool {
	return x.lacked(hash, e) && !x.absent.state(x.clock.At(time.Now()), x.staleAfter).Stale
}

// lacked is like lacks, but accepts a stale index.
func (x *nameIndex) lacked(hash uint64, e *entry) bool {
	if x.absent == nil || x.hashes.has(hash) {
		return false
	}
	upTo := x.absent.resume()
	if e != nil && upTo.before(e.value.Load().resume()) {
		return false
	}
	return !upTo.before(x.dropped)
}

// reflects reports whether the event e of a name index would change no name.
func (x *nameIndex) reflects(e *Event) bool {
	if x.absent == nil || !x.absent.position.sameLife(e.Position) || (e.Reset && len(e.Added) != x.hashes.len()) {
		return false
	}
	lacks := func(hash uint64) bool { return !x.hashes.has(hash) }
	return !slices.ContainsFunc(e.Added, lacks) && !slices.ContainsFunc(e.Removed, x.hashes.has)
}

// everyName returns the whole name index. All subscribers share the slice.
func (x *nameIndex) everyName() []uint64 {
	if x.all == nil {
		x.all = slices.AppendSeq(make([]uint64, 0, x.hashes.len()), x.hashes.all())
	}
	return x.all
}

// publish shows the name index to Mirror.Lacks.
func (x *nameIndex) publish() {
	defer x.version.Add(1)
	if x.absent == nil || x.hashes == nil {
		x.published.Store(nil)
		return
	}
	x.published.Store(&absence{x.hashes, x.absent, x.dropped, x.hashes.has(anyParent)})
}
