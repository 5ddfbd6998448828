package dnsserver

import (
	"math/rand/v2"
	"time"

	"github.com/miekg/dns"

	"consul.internal/agent/usage"
	"consul.internal/dnsserver/authdns"
	"consul.internal/dnsserver/failing"
	"consul.internal/dnsserver/fastpath"
	"consul.internal/dnsserver/limit"
	"consul.internal/dnsserver/udp"
	"consul.internal/model/lookups"
	"consul.internal/view"
)

// batch is the maximum number of queries that are looked up together.
const batch = udp.BatchSize

// responder answers queries on the fast path, one batch at a time. It is used by one goroutine.
type responder struct {
	s       *Server
	live    *live
	now     time.Time
	moment  moment
	own     view.Validity // state of the local datacenter's view
	queries [batch]fastpath.Query
	probes  [batch]fastpath.Probe
	slots   [batch]int8 // index in probes, or -1 if the slow path must answer
	reply   fastpath.Reply
	tally   tally
	scratch []byte // copy of a query for the observer, as the answer overwrites it

	inReader    bool // the goroutine reads a UDP socket, so it must not wait for a lock
	failedPacks int  // number of attempts to pack an answer that have failed in this batch
}

func newResponder(s *Server) *responder {
	c := &responder{s: s}
	c.reply.Order.Shuffle = s.deps.Shuffle
	return c
}

// read parses and looks up a batch of queries. Reading the view's state once is enough, because
// every query in the batch has already arrived.
func (c *responder) read(msgs [][]byte) {
	c.live, c.now = c.s.live.Load(), time.Now()
	c.failedPacks = 0
	if c.live.packed != nil {
		c.moment.reset(c.s.fast, c.now)
		c.own = c.moment.load(0)
		c.live = c.s.updated(c.live, &c.own)
	}
	n := 0
	for i, m := range msgs {
		c.slots[i] = -1
		if c.live.packed == nil || !fastpath.Parse(m, &c.queries[i]) {
			continue
		}
		q := &c.queries[i]
		c.probes[n].Key = q.Key[:q.KeyLen]
		c.slots[i] = int8(n)
		n++
	}
	if n > 0 {
		c.live.packed.table.Find(c.probes[:n])
	}
}

// answer replies to the batch's i'th query, overwriting it in msg, and returns the reply's
// length. It returns 0 and leaves msg unchanged if the slow path must answer, and a negative
// number if no reply is to be sent.
func (c *responder) answer(i int, msg []byte, from client) int {
	if c.slots[i] < 0 || from.needsSlowPath(&c.queries[i]) {
		return 0
	}
	q, e := &c.queries[i], c.probes[c.slots[i]].Entry
	r := &c.reply
	guard := &c.live.cfg.Guard
	trusted := guard.trusts(from.addr)
	guarded, proven := !from.tcp && !trusted, false
	if q.CookieLen > 0 && !c.s.guards.givesCookie(guard, q.CookieLen, from.addr) {
		q.CookieLen = 0
	}
	if q.CookieLen > 0 {
		cookies := c.s.guards.cookies
		proven = cookies.Valid(q.Cookie[:q.CookieLen], from.addr, c.now)
		cookies.Answer(&r.Cookie, q.Cookie[:q.CookieLen], proven, from.addr, c.now)
		guarded = guarded && !proven
	}
	capped := guarded && c.s.guards.caps(guard, q.Size, from.addr)
	room := authdns.RoomTCP(q.Type)
	if !from.tcp {
		size := q.Size
		if capped {
			size = guard.MaxUDP
		}
		room = authdns.RoomUDP(size, c.live.cfg.UDPAnswerLimit)
	}
	r.Room, r.Serial = fastpath.Room(room), uint32(c.own.Index)
	r.RA = c.s.recursor.Serves(from.addr)
	r.TC = c.live.cfg.EnableTruncate || capped
	e, localityBits := c.live.packed.forLocality(e, q, from)
	first := e == nil
	if e != nil && !c.moment.valid(e) {
		e, localityBits = c.refresh(q, e, from)
	}
	absent := e == nil && c.lacks(q, from)
	if first && !absent && c.packsFirst(q) {
		e, localityBits = c.packInline(q, from, true)
	}
	var a fastpath.Answer
	rcode := rcodeNameError
	switch {
	case e != nil && len(e.Answer()) > 0:
		if !c.notePacked(q, e) {
			return 0
		}
		a = e.Answer()
		c.s.deps.Lookups.Touch(usage.Row(e.Row()), lookups.ByDNS, from.addr, c.now)
		rcode, r.Stale = a.Rcode(), a.Has(fastpath.Stale)
		r.Scope = scopeOf(q.SubnetBits(), fastClientOf(q, from), localityBits, a.Has(fastpath.ByClient))
		r.TC = r.TC || a.Has(fastpath.NeedsAll)
		if a.Has(fastpath.Uncounted) {
			r.Room = fastpath.Room(room.Uncounted())
		}
		if a.Draws() {
			r.Seed = c.seed(a, q, from)
		}
	case absent:
		c.noteUnpacked(q, from, failing.Missing)
		r.Stale, r.Scope, r.Label = c.own.Stale, 0, fastpath.Label{}
		if networks := c.live.zone.Networks(); networks.AnyAway() && q.SubnetBits() > 0 {
			addr := fastClientOf(q, from)
			r.Scope = scopeOf(q.SubnetBits(), addr, networks.Scope(addr), false)
		}
	default:
		return c.answerOutside(msg, q, from, guardStatus{trusted, guarded})
	}
	if rcode == rcodeNameError && c.s.guards.unknownExceeded(guard, q.Name(), trusted, from.addr, c.now) {
		return c.refuse(msg, q, guarded, from)
	}
	r.Room.Size -= q.OPTLen(r)
	var n int
	var cut, ok bool
	if a != nil {
		n, cut, ok = a.Write(msg, q, r)
	} else {
		n, ok = c.live.packed.negative.Write(msg, q, r)
	}
	if !ok {
		return 0
	}
	if cut && capped {
		c.s.noteCut(guard, from.addr, c.now)
	}
	c.tally.add(q, rcode, cut, r.Stale)
	if r.Label.Level != 0 {
		c.tally.addLabel(r.Label)
	}
	return c.limitRate(n, msg, q, rcode, guarded, from)
}

// guardStatus describes which of the Guard limits apply to a client.
type guardStatus struct {
	trusted bool // the client's network is exempt from all limits
	guarded bool // the client's address may be forged
}

// answerOutside replies from the cache of upstream answers when the table has no packed answer for q. It is the fast-path version
// of Server.forward, for cached answers that need no truncation. Its result means the same as that of responder.answer.
func (c *responder) answerOutside(msg []byte, q *fastpath.Query, from client, st guardStatus) int {
	hit, ok := c.s.approved(q, from, &c.own, c.now)
	if !ok || (hit.Truncated() && !from.tcp && !q.EDNS) {
		return 0
	}
	var f fastpath.UpstreamAnswer
	f.Records, f.OPT = hit.Message()
	r, rcode := &c.reply, int(f.Flags()&rcodeMask)
	r.RA, r.Stale, r.Scope = f.Flags()&fastpath.FlagRA != 0, false, 0
	r.Room = fastpath.Room(authdns.Room(r.Room).Uncounted())
	if !f.Fits(len(msg), q, r) { // check before the rate limits, or the slow path would count the query again
		return 0
	}
	c.noteUnpacked(q, from, outcomeOf(rcode == dns.RcodeSuccess && f.HasAnswers(), true)) // a deleted zone's names come from outside
	if rcode == rcodeNameError && c.s.guards.unknownExceeded(&c.live.cfg.Guard, q.Name(), st.trusted, from.addr, c.now) {
		c.tally.hits++
		return c.refuse(msg, q, st.guarded, from)
	}
	n := f.Write(msg, q, r)
	hit.Use(msg)
	c.tally.addOutside(q, rcode, r.RA && f.Flags()&fastpath.FlagAA == 0)
	return c.limitRate(n, msg, q, rcode, st.guarded, from)
}

// seed returns the seed for the weighted pick of a's addresses. It is derived from the client for a sticky policy, and random
// otherwise.
func (c *responder) seed(a fastpath.Answer, q *fastpath.Query, from client) uint64 {
	switch {
	case a.Has(fastpath.ByClient):
		return c.live.zone.ClientKey(fastClientOf(q, from))
	case c.s.deps.Random != nil:
		return c.s.deps.Random()
	}
	return rand.Uint64()
}

// lacks reports whether q is for a service or node that the local datacenter, or the client's home datacenter, is known not to have.
func (c *responder) lacks(q *fastpath.Query, from client) bool {
	if q.Type == typeAXFR || (c.own.Session == 0 && !c.own.Stale) {
		return false
	}
	names, home := c.live.packed.negative, ""
	if place := c.live.packed.away(q, from); place != nil && place.Home != "" {
		if c.own.Stale { // the reply would get the stale mark of the wrong datacenter
			return false
		}
		names, home = c.live.packed.unspelled, place.Home
	}
	label, node, ok := names.Split(q)
	kind := view.KindService
	if node {
		kind = view.KindNode
	}
	// If the wildcard traffic policy "*" exists, its Everywhere option may fail a missing service over to other datacenters.
	return ok && c.s.fast.source.Lacks(home, kind, label) && (node || c.s.fast.source.Lacks(home, kind, c.s.fast.defaults))
}

// refuse writes a REFUSED reply for a client that has queried too many nonexistent names.
func (c *responder) refuse(msg []byte, q *fastpath.Query, guarded bool, from client) int {
	c.reply.Stale, c.reply.Scope = false, 0
	n := q.Refuse(msg, &c.reply)
	if n == 0 {
		return 0
	}
	c.s.count.unknownRefused.Add(1)
	c.tally.add(q, rcodeRefused, false, false)
	return c.limitRate(n, msg, q, rcodeRefused, guarded, from)
}

// limitRate counts a reply of length n and applies the rate limit. It returns the length of the
// reply to send, which may have been truncated, or -1 for none.
func (c *responder) limitRate(n int, msg []byte, q *fastpath.Query, rcode int, guarded bool, from client) int {
	if !guarded {
		return n
	}
	switch c.s.guards.verdict(&c.live.cfg.Guard, q.Name(), rcode, from.addr, c.now) {
	case limit.Drop:
		c.s.count.limited.Add(1)
		return -1
	case limit.Slip:
		c.s.count.limited.Add(1)
		return q.Truncate(msg[:n], &c.reply)
	}
	return n
}

// answerFast answers one query into out. It returns nil if the slow path must answer, and an
// empty slice if no reply is to be sent.
func (s *Server) answerFast(req, out []byte, from client) (resp []byte) {
	if s.fast == nil || len(out) < len(req) {
		return nil
	}
	defer s.recoverFast(&resp)
	c, ok := s.fast.responders.Get().(*responder)
	if !ok {
		c = newResponder(s)
	}
	defer s.fast.responders.Put(c)
	one := [1][]byte{req}
	c.read(one[:])
	if c.slots[0] < 0 {
		return nil
	}
	copy(out, req)
	n := c.answer(0, out, from)
	c.countName(0, n, out, 1)
	c.tally.flush(s, c.now, 1)
	if n == 0 {
		return nil
	}
	if s.timers.on {
		s.timers.fast.ObserveN(time.Since(from.arrivalOr(c.now)), 1)
	}
	return out[:max(n, 0)]
}

// countName records the batch's i'th query in the top-names statistics with weight n, if the fast path answered it. Call it right
// after c.answer for that query.
func (c *responder) countName(i, length int, reply []byte, n int) {
	if length > 0 {
		q := &c.queries[i]
		c.s.count.top.Add(q.Key[:q.KeyLen], int(reply[3]&rcodeMask), c.reply.Stale, n, c.now)
	}
}

// recoverFast recovers from a panic in the fast path and clears *resp, so that the slow path
// answers instead. It must be deferred.
func (s *Server) recoverFast(resp *[]byte) {
	if v := recover(); v != nil {
		s.panicked("on the fast path", v)
		*resp = nil
	}
}
