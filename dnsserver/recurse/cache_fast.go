package recurse

import "time"

// Approve lets Recursor.Approved return this answer to callers with the same version, which must not be 0. It does nothing unless
// the answer is in the cache.
func (a *Answer) Approve(version uint64) {
	if a.entry != nil {
		a.entry.approved.Store(version)
	}
}

// Encoded is a fresh answer in wire format, for the fast path.
type Encoded struct {
	entry *entry
	age   uint32
}

// Approved returns the fresh answer for a key, if it was approved with the version. It neither waits nor allocates. It reports false
// for an answer that is due for a refresh, because only Ask knows the route.
func (r *Recursor) Approved(k *Key, version uint64, at time.Time) (Encoded, bool) {
	var key [maxKey]byte
	e := r.cache.tryGet(k.appendTo(key[:0]))
	if e == nil || version == 0 || e.approved.Load() != version {
		return Encoded{}, false
	}
	now := r.cache.clock(at)
	if now >= e.expires() || e.wantsRefresh(now) {
		return Encoded{}, false
	}
	return Encoded{e, e.age(now)}, true
}

// Message returns the answer up to the end of its records, and the upstream's OPT record, which may be empty. The header counts
// that record. The caller must not modify either.
func (c Encoded) Message() (records, opt []byte) {
	return c.entry.wire[:c.entry.optAt], c.entry.wire[c.entry.optAt:]
}

// Truncated is Answer.Truncated.
func (c Encoded) Truncated() bool { return c.entry.truncated }

// Use counts down the TTLs and rotates the addresses in a reply that begins with a copy of the records.
func (c Encoded) Use(reply []byte) { c.entry.adjust(reply, c.age, c.entry.uses.Add(1)) }

// CountHits adds queries that were answered with the results of Approved to the Stats.
func (r *Recursor) CountHits(n uint64) {
	r.count.queries.Add(n)
	r.count.hits.Add(n)
}
