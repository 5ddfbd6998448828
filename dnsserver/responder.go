package dnsserver

import (
	"time"

	"consul.internal/dnsserver/fastpath"
	"consul.internal/dnsserver/limit"
	"consul.internal/dnsserver/udp"
	"consul.internal/dnsserver/zone"
	"consul.internal/view"
)

// batch is the maximum number of queries that are looked up together.
const batch = udp.BatchSize

// responder answers queries on the fast path, one batch at a time. It is used by one goroutine.
type responder struct {
	s            *Server
	live         *live
	now          time.Time
	ownValidity  view.Validity
	validities   [maxDatacenters]view.Validity
	haveValidity [maxDatacenters]bool // whether validities[i] has been loaded for this batch
	queries      [batch]fastpath.Query
	probes       [batch]fastpath.Probe
	slots        [batch]int8 // index in probes, or -1 if the slow path must answer
	reply        fastpath.Reply
	tally        tally
	scratch      []byte // copy of a query for the observer, as the answer overwrites it
	repacked     int    // number of answers repacked in this batch
}

// A responder repacks changed answers inline, within these limits. Deferring to the slow path
// would cost twice as much and make the client wait for another goroutine.
const (
	// maxRepacked limits the answers repacked per batch, since each delays the rest of the batch.
	maxRepacked = 8
	// maxRepackSize is the size in bytes of the largest answer to repack inline. Packing a large
	// answer takes milliseconds.
	maxRepackSize = 2048
)

func newResponder(s *Server) *responder {
	c := &responder{s: s}
	c.reply.Order.Shuffle = s.deps.Shuffle
	return c
}

// read parses and looks up a batch of queries. Reading the view's state once is enough, because
// every query in the batch has already arrived.
func (c *responder) read(msgs [][]byte) {
	c.live, c.now = c.s.live.Load(), time.Now()
	c.ownValidity = view.Validity{}
	clear(c.haveValidity[:])
	c.repacked = 0
	if c.live.packed != nil {
		c.ownValidity = c.s.fast.source.Validity("")
	}
	n := 0
	for i, m := range msgs {
		c.slots[i] = -1
		if c.ownValidity.Session == 0 || !fastpath.Parse(m, &c.queries[i]) {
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
	if c.slots[i] < 0 {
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
	room := zone.RoomTCP(q.Type)
	if !from.tcp {
		size := q.Size
		if capped {
			size = guard.MaxUDP
		}
		room = zone.RoomUDP(size, c.live.cfg.UDPAnswerLimit)
	}
	room.Size -= q.OPTLen()
	r.Room, r.Serial = fastpath.Room(room), uint32(c.ownValidity.Index)
	r.RA = c.s.recursor.Serves(from.addr)
	r.TC = c.live.cfg.EnableTruncate || capped
	if e != nil && !c.valid(e) {
		e = c.refresh(q, e)
	}
	if e != nil {
		if len(e.Answer()) == 0 {
			return 0 // this answer cannot be packed
		}
		a := fastpath.Answer(e.Answer())
		if a.Rcode() == rcodeNameError && c.s.guards.unknownExceeded(guard, q.Name(), trusted, from.addr, c.now) {
			return c.refuse(msg, q, guarded, from)
		}
		n, cut, ok := a.Write(msg, q, r)
		if !ok && !q.Lower && a.OnlySOA() {
			n, ok = c.live.packed.negative.WriteSOA(msg, q, r, a.Rcode())
		}
		if !ok {
			return 0
		}
		if cut && capped {
			c.s.noteCut(guard, from.addr, c.now)
		}
		c.tally.add(q, a.Rcode(), cut)
		return c.limitRate(n, msg, q, a.Rcode(), guarded, from)
	}
	if q.Type == typeAXFR {
		return 0
	}
	label, node, ok := c.live.packed.negative.Split(q)
	if !ok {
		return 0
	}
	kind := view.KindService
	if node {
		kind = view.KindNode
	}
	if !c.s.fast.source.Lacks("", kind, label) {
		return 0
	}
	if c.s.guards.unknownExceeded(guard, q.Name(), trusted, from.addr, c.now) {
		return c.refuse(msg, q, guarded, from)
	}
	n, ok := c.live.packed.negative.Write(msg, q, r)
	if !ok {
		return 0
	}
	c.tally.add(q, rcodeNameError, false)
	return c.limitRate(n, msg, q, rcodeNameError, guarded, from)
}

// refresh repacks an outdated answer from in-memory data. It returns nil if the query must take
// the slow path instead.
func (c *responder) refresh(q *fastpath.Query, old *fastpath.Entry) *fastpath.Entry {
	if n := len(old.Answer()); n == 0 || n > maxRepackSize || c.repacked == maxRepacked {
		return nil
	}
	c.repacked++
	c.s.repack(c.s.fast.canceled, c.live, q, fastpath.Answer(old.Answer()).Rcode() == rcodeNameError)
	if e := c.s.packedEntry(c.live, q); e != nil && c.valid(e) {
		return e
	}
	return nil
}

// refuse writes a REFUSED reply for a client that has queried too many nonexistent names.
func (c *responder) refuse(msg []byte, q *fastpath.Query, guarded bool, from client) int {
	n := q.Refuse(msg, &c.reply)
	if n == 0 {
		return 0
	}
	c.s.count.unknownRefused.Add(1)
	c.tally.add(q, rcodeRefused, false)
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
		if n = q.Truncate(msg, &c.reply, rcode); n == 0 {
			return -1
		}
	}
	return n
}

// valid reports whether the data that e was built from is unchanged and not stale.
func (c *responder) valid(e *fastpath.Entry) bool {
	m := e.Validity()
	if !c.s.fast.versions.Unchanged(&m) || m.Expires != 0 && c.now.Unix() >= m.Expires {
		return false
	}
	if m.Datacenter == 0 {
		return m.Session == c.ownValidity.Session
	}
	if !c.haveValidity[m.Datacenter] {
		c.haveValidity[m.Datacenter] = true
		c.validities[m.Datacenter] = c.s.fast.source.Validity((*c.s.fast.datacenters.Load())[m.Datacenter])
	}
	return m.Session == c.validities[m.Datacenter].Session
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
	return out[:max(n, 0)]
}

// countName records the batch's i'th query in the top-names statistics with weight n, if the
// fast path answered it.
func (c *responder) countName(i, length int, reply []byte, n int) {
	if length > 0 {
		q := &c.queries[i]
		c.s.count.top.Add(q.Key[:q.KeyLen], int(reply[3]&rcodeMask), n, c.now)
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
