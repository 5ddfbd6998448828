package dnsserver

import (
	"cmp"
	"errors"
	"hash/maphash"
	"net/netip"
	"slices"
	"time"

	"github.com/miekg/dns"

	"consul.internal/agent/usage"
	"consul.internal/dnsserver/authdns"
	"consul.internal/dnsserver/failing"
	"consul.internal/dnsserver/fastpath"
	"consul.internal/model/lookups"
	"consul.internal/steer"
	"consul.internal/view"
)

const (
	typeAXFR       = dns.TypeAXFR
	rcodeNameError = dns.RcodeNameError
	rcodeRefused   = dns.RcodeRefused
	// plainOPT is the length of an OPT record without options.
	plainOPT = 11
)

// packedTypes lists the query types whose answers are packed. Packing all types would let
// clients fill the table.
var packedTypes = [...]uint16{
	dns.TypeA, dns.TypeAAAA, dns.TypeSRV, dns.TypeANY, dns.TypeTXT, dns.TypeCNAME, dns.TypePTR,
	dns.TypeNS, dns.TypeSOA, dns.TypeMX, dns.TypeHTTPS, dns.TypeSVCB,
}

// packAnswer packs the answer to a query that the slow path has just answered, if possible.
func (s *Server) packAnswer(req []byte, from client, nameError bool) {
	live := s.live.Load()
	if live.packed == nil {
		return
	}
	var q fastpath.Query
	if !fastpath.Parse(req, &q) || !slices.Contains(packedTypes[:], q.Type) {
		return
	}
	if e, _ := s.packedEntry(live, &q, from); e != nil {
		return // the answer is already packed, or known to be unpackable
	}
	own := s.fast.source.Validity("")
	if _, outside := s.approved(&q, from, &own, time.Now()); outside {
		return
	}
	defer s.recoverFast(new([]byte))
	// All data for the answer is in memory now, so the lookups need not wait.
	s.repack(live, new(q), from, nameError) // pass a copy, so that q does not escape to the heap
}

// repack packs the answer to a query unless another goroutine is doing so.
func (s *Server) repack(live *live, q *fastpath.Query, from client, nameError bool) {
	if expensive(live, q, from) && time.Now().UnixNano() < s.fast.packAfter.Load() {
		return
	}
	lock := &s.fast.packing[maphash.Bytes(s.fast.seed, q.Key[:q.KeyLen])%uint64(len(s.fast.packing))]
	if !lock.CompareAndSwap(false, true) {
		return
	}
	defer lock.Store(false)
	began := time.Now()
	s.newPacker(live, q, from).packAndStore(nameError)
	if took := time.Since(began); took > slowPacking {
		s.fast.packAfter.Store(began.Add((packPause + 1) * took).UnixNano())
	}
}

// Answers for services with hundreds of instances take milliseconds to pack. If packing one took time d, the packing of large
// answers pauses for packPause*d, and the slow path answers meanwhile. This caps the cost of constantly changing services at 5% of
// a CPU.
const (
	slowPacking = time.Millisecond
	largeAnswer = 8 << 10 // size in bytes at which packing takes about slowPacking
	packPause   = 19
)

// expensive reports whether repacking the answer to q is likely to be slow or to fail. It
// reports false if q has not been packed before.
func expensive(live *live, q *fastpath.Query, from client) bool {
	e, _ := live.packed.entry(q, from)
	return e != nil && (len(e.Answer()) == 0 || len(e.Answer()) > largeAnswer)
}

// packedEntry is like fastState.entry, but returns only a valid entry.
func (s *Server) packedEntry(live *live, q *fastpath.Query, from client) (_ *fastpath.Entry, localityBits int) {
	var now moment
	now.reset(s.fast, time.Now())
	if e, bits := live.packed.entry(q, from); e != nil && now.valid(e) {
		return e, bits
	}
	return nil, 0
}

// packer holds the state for packing the answer to one query.
type packer struct {
	s    *Server
	live *live
	q    *fastpath.Query
	name string // case-folded query name

	client     netip.Addr
	byLocality bool // set by pack: the answer holds only for the client's locality
	inReader   bool // a UDP reader is packing, so the packer gives up where it would need a lock or much time
	first      bool // the query has no entry, and the slow path has not answered it
}

func (s *Server) newPacker(live *live, q *fastpath.Query, from client) *packer {
	return &packer{s: s, live: live, q: q, name: q.Text(), client: fastClientOf(q, from)}
}

// packAndStore packs the answer and puts it into the table, if possible.
func (p *packer) packAndStore(nameError bool) {
	answer, mark, ok := p.pack(nameError)
	if !ok {
		return
	}
	if place := p.live.zone.Networks().Find(p.client); p.byLocality || place.Away() {
		p.put(p.q.LocalKey(place.Number), answer, mark)
		if place.Away() {
			return
		}
		answer = fastpath.Signpost()
	}
	p.put(p.q.Key[:p.q.KeyLen], answer, mark)
}

// put stores an entry in the table. If that fails, the slow path keeps answering.
func (p *packer) put(key []byte, answer fastpath.Answer, mark fastpath.Validity) {
	table, current := p.live.packed.table, p.s.fast.versions.Current
	if p.inReader {
		table.TryPut(key, answer, mark, current)
	} else {
		_ = table.Put(key, answer, mark, current)
	}
}

// allot returns the row in which the lookups of a name are recorded. It reports false if a reader would have to wait for it.
func (p *packer) allot(hit lookups.Hit) (usage.Row, bool) {
	if p.inReader {
		return p.s.deps.Lookups.TryAllot(hit)
	}
	return p.s.deps.Lookups.Allot(hit), true
}

// pack returns the packed answer, its validity, and whether to store it in the table. An empty
// answer marks the query as unpackable, which prevents retries until the data changes.
func (p *packer) pack(nameError bool) (fastpath.Answer, fastpath.Validity, bool) {
	none := fastpath.Validity{}
	now := time.Now()
	began := p.s.fast.elapsed(now)
	rec := p.s.newRecorder(p.live, began)
	ctx := p.s.fast.noWait
	if p.inReader {
		ctx, rec.inReader = p.s.fast.noLock, true
	}
	z := p.live.packed.zone.For(p.client).With(rec, keepOrder).WithDatacenters(rec.datacenters)
	name := z.Parse(p.name)
	if !p.worthTrying(name, cmp.Or(name.Datacenter, z.Home()), nameError) && !z.Owns(ctx, name) {
		return nil, none, false
	}
	a := z.AnswerTo(ctx, name, p.q.Type, p.client)
	if a.Err != nil {
		// Store an empty, expired entry in place of the outdated answer. Otherwise the UDP reader would try to repack that answer
		// on every failing query. A first query gets no such entry, because clients could fill the table by inventing names.
		return nil, none, !p.first && !rec.waited && !rec.unusable
	}
	if !a.Authoritative || !rec.complete(&a) || (a.Own == nil && !bounded(z, name, &a, rec)) || (a.Own != nil && !p.packable(a.Own)) {
		return nil, none, false
	}
	if a.Ownless || (a.Own != nil && a.Own.BySerial) {
		rec.seen = append(rec.seen, rec.serials...)
	}
	if !a.Until.IsZero() {
		rec.lasts = min(rec.lasts, a.Until.Sub(now), clockCheck)
	}
	p.byLocality = a.ByLocality
	row, ok := p.allot(a.Hits[0])
	if !ok {
		return nil, none, false
	}
	if row != 0 {
		rec.lasts = min(rec.lasts, usage.RowLife)
	}
	validity, ok := rec.validity(began)
	if !ok {
		return nil, none, false
	}
	validity.Row = uint32(row)
	if a.Scoped || (rec.lookups > 1 && drawsTargets(z, &a)) {
		// These answers vary per query. a.Scoped means that a target is a prepared query, or has a traffic policy or a drain.
		return nil, validity, len(a.Answer) > 0
	}
	var answer fastpath.Answer
	switch {
	case a.Own == nil:
		answer, ok = p.encode(name, &a, rec.nodes > 0)
	case a.Own.Mixed:
		ok = false
	case a.Own.Alias == nil || len(a.Answer) == 0:
		answer, ok = p.encodeOwn(&a)
	default:
		answer, ok = p.encode(*a.Own.Alias, &a, true)
	}
	if !ok {
		return nil, validity, len(a.Answer) > 0
	}
	if a.Stale {
		answer.Mark(fastpath.Stale)
	}
	if a.NeedsAll {
		answer.Mark(fastpath.NeedsAll)
	}
	if a.Sticky {
		answer.Mark(fastpath.ByClient)
	}
	answer.SetLabel(p.s.count.steered.labelOf(&a))
	if w := p.s.watch(p.live, z, name, &a); failing.Counts(p.q.Type) && w.subject.Object != "" {
		validity.Watched = uint64(w.key)
		if w.missing {
			answer.Mark(fastpath.Missing)
		}
		if len(a.Answer) == 0 || a.Rcode != dns.RcodeSuccess {
			answer.Mark(fastpath.Empty)
		} else {
			p.s.failing.Enter(w.key, w.subject, p.q.Type, now)
		}
	}
	return answer, validity, true
}

// clockCheck is the maximum lifetime of a packed answer that expires at a wall-clock time. Table entries expire by the monotonic
// clock, so they would otherwise miss an adjustment of the wall clock.
const clockCheck = 10 * time.Second

// keepOrder is an authdns.Shuffle that changes nothing.
func keepOrder(int, func(i, j int)) {}

// worthTrying reports whether the answer for name might be packable. It is a cheap check made before the answer is built.
func (p *packer) worthTrying(name authdns.Name, datacenter string, nameError bool) bool {
	switch name.Kind {
	case authdns.Service:
		return !nameError || (!narrowed(name) && !p.s.fast.source.Lacks(datacenter, view.KindService, []byte(name.Label)))
	case authdns.Node, authdns.Reverse:
		return !nameError
	case authdns.Empty:
		return !nameError && !(name.Arpa && p.s.recursor.On())
	}
	return false
}

// narrowed reports whether name filters a service's instances by tag, port or instance name.
func narrowed(name authdns.Name) bool {
	return name.Tag != "" || name.Port != 0 || name.PortName != "" || name.Instance != ""
}

// bounded reports whether only a limited set of names can produce an answer like a. Other answers are not packed, because clients
// could fill the table by inventing names.
func bounded(z *authdns.Zone, name authdns.Name, a *authdns.Reply, rec *recorder) bool {
	switch {
	case rec.lookups == 0: // the name has only keywords
		return name.Kind == authdns.Empty && name.PortName == "" && !z.Remote(name) && a.Rcode == dns.RcodeSuccess
	case !rec.found:
		return false
	case a.Rcode == dns.RcodeNameError:
		return name.Kind == authdns.Service && !narrowed(name)
	}
	// Any tag that begins with an underscore may be an empty non-terminal.
	return a.Rcode == dns.RcodeSuccess && (len(a.Answer) > 0 || rec.lookups == 1 || len(a.Choice.Used) > 0)
}

// complete reports whether the reply, which was built from memory alone, equals what the slow path would build. The two can differ
// if the reply depends on data that is not in memory, because the slow path waits for such data.
func (r *recorder) complete(a *authdns.Reply) bool {
	if r.unusable || !r.waited {
		return !r.unusable
	}
	waits := func(t steer.Target) bool { return errors.Is(t.Err, view.ErrWouldWait) }
	return len(a.Choice.Used) > 0 && !slices.ContainsFunc(a.Choice.Targets, waits)
}

// drawsTargets reports whether the reply's additional records can vary between queries. Only the records of node names and of .addr
// names are fixed.
func drawsTargets(z *authdns.Zone, a *authdns.Reply) bool {
	return slices.ContainsFunc(a.Extra, func(rr dns.RR) bool {
		kind := z.Parse(rr.Header().Name).Kind
		return kind != authdns.Node && kind != authdns.Addr
	})
}
