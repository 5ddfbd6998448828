package dnsserver

import (
	"slices"

	"consul.internal/dnsserver/fastpath"
)

// A responder packs small answers inline. Deferring to the slow path would cost twice as much and make the client wait for another
// goroutine. All queries of a socket wait while its reader packs, so these limits apply.
const (
	// maxRepackSize is the size in bytes of the largest answer to repack inline. Packing a large answer takes milliseconds.
	maxRepackSize = 2048
	// maxReaderInstances is the largest number of instances from which a UDP reader builds an answer. It covers answers whose size
	// is not known yet.
	maxReaderInstances = 64
	// maxFailedPacks limits the attempts per batch that yield no answer, so that a flood of such queries cannot slow down a reader.
	// Successful attempts need no limit, because each is made once for a name and a change.
	maxFailedPacks = 2
)

// refresh repacks an outdated answer from in-memory data and returns the new entry, as packedEntry does. The entry is nil if the
// query must take the slow path instead.
func (c *responder) refresh(q *fastpath.Query, old *fastpath.Entry, from client) (e *fastpath.Entry, localityBits int) {
	if n := len(old.Answer()); n == 0 || n > maxRepackSize || c.lacks(q, from) {
		return nil, 0
	}
	if _, outside := c.s.approved(q, from, &c.own, c.now); outside { // upstream servers now answer the name
		return nil, 0
	}
	return c.packInline(q, from, false)
}

// packsFirst reports whether the responder packs q, for which the table has no entry. A UDP reader does so for the plain names of
// services and nodes, because a start or a reload makes all of them new at once.
func (c *responder) packsFirst(q *fastpath.Query) bool {
	return c.inReader && c.live.packed.negative.IsPlain(q) && slices.Contains(packedTypes[:], q.Type)
}

// packInline packs the answer to q and returns its entry, as refresh does. first means that the table had no entry for q.
func (c *responder) packInline(q *fastpath.Query, from client, first bool) (e *fastpath.Entry, localityBits int) {
	// An earlier query in the batch may have packed the answer already.
	if e, localityBits = c.s.packedEntry(c.live, q, from); e != nil || c.failedPacks == maxFailedPacks {
		return e, localityBits
	}
	if c.inReader {
		// The reader ignores fast.packing: packing a small answer twice is cheaper than the slow path.
		p := c.s.newPacker(c.live, q, from)
		p.inReader, p.first = true, first
		p.packAndStore(false)
	} else {
		c.s.repack(c.live, q, from, false)
	}
	if e, localityBits = c.s.packedEntry(c.live, q, from); e == nil {
		c.failedPacks++
	}
	return e, localityBits
}
