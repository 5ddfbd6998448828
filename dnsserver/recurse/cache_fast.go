package recurse

import (
	"net/netip"
	"time"
)

// Approve allows the fast path to serve this answer: Recursor.Approved will return it to callers that pass the same version. The
// version identifies the caller's routing state and must not be 0. Approve has no effect on an answer that is not cached.
func (a *Answer) Approve(version uint64) {
	if a.entry != nil {
		a.entry.approved.Store(version)
	}
}

// EncodedAnswer is a fresh answer in wire format, for the fast path.
type EncodedAnswer struct {
	entry *entry
	age   uint32
}

// Approved returns the fresh cached answer for k, if Answer.Approve was called on it with the same version. It neither waits nor
// allocates. It reports false for an answer that is due for a refresh, because a refresh needs the route, which only Ask has.
func (r *Recursor) Approved(k *Key, version uint64, at time.Time) (EncodedAnswer, bool) {
	e := r.tryEntryFor(*k)
	if e == nil || version == 0 || e.approved.Load() != version {
		return EncodedAnswer{}, false
	}
	now := r.cache.clock(at)
	if now >= e.expires() || e.wantsRefresh(now) {
		return EncodedAnswer{}, false
	}
	return EncodedAnswer{e, e.age(now)}, true
}

// tryEntryFor is like entryFor, but never blocks, and uses the subnet exactly as the client sent it.
// It does not find answers whose subnet was truncated for the recursors, because those replies need a different OPT record.
func (r *Recursor) tryEntryFor(k Key) *entry {
	var key [maxKey]byte
	e, subnet := r.cache.tryGet(k.appendTo(key[:0])), k.Subnet
	if !subnet.IsValid() {
		return e
	}
	k.Subnet = netip.Prefix{}
	shared := r.cache.tryGet(k.appendTo(key[:0]))
	if shared == nil || (e != nil && e.at >= shared.at) {
		return e
	}
	concealed := shared.route == 0 && !forRecursors(subnet).IsValid()
	if shared.suitsAll || concealed {
		return shared
	}
	return e
}

// Message returns the wire-format message without its OPT record, and the upstream's OPT record, which may be empty. The header's
// ARCOUNT includes the OPT record. The caller must not modify either slice.
func (c EncodedAnswer) Message() (records, opt []byte) {
	return c.entry.wire[:c.entry.optAt], c.entry.wire[c.entry.optAt:]
}

// Truncated reports whether the upstream truncated its answer over UDP.
func (c EncodedAnswer) Truncated() bool { return c.entry.truncated }

// Use counts a use of the answer, reduces the TTLs in reply by the answer's age, and rotates the addresses. The reply must begin
// with a copy of the records from Message.
func (c EncodedAnswer) Use(reply []byte) { c.entry.adjust(reply, c.age, c.entry.uses.Add(1)) }

// CountHits adds n cache hits to Stats, for queries that the fast path answered through Approved.
func (r *Recursor) CountHits(n uint64) {
	r.count.queries.Add(n)
	r.count.hits.Add(n)
}
