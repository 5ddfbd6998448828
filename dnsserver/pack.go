package dnsserver

import (
	"context"
	"encoding/binary"
	"net/netip"
	"slices"
	"time"

	"github.com/miekg/dns"

	"consul.internal/dnsserver/fastpath"
	"consul.internal/dnsserver/zone"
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
func (s *Server) packAnswer(req []byte, nameError bool) {
	live := s.live.Load()
	if live.packed == nil {
		return
	}
	var q fastpath.Query
	if !fastpath.Parse(req, &q) || !slices.Contains(packedTypes[:], q.Type) {
		return
	}
	if e := s.packedEntry(live, &q); e != nil && len(e.Answer()) == 0 {
		return // the answer cannot be packed
	}
	defer s.recoverFast(new([]byte))
	// All data for the answer is in memory now, so the lookups need not wait.
	s.repack(s.fast.canceled, live, &q, nameError)
}

// repack packs the answer to a query unless another goroutine is doing so.
func (s *Server) repack(ctx context.Context, live *live, q *fastpath.Query, nameError bool) {
	if expensive(live, q) && time.Now().UnixNano() < s.fast.packAfter.Load() {
		return
	}
	turn := &s.fast.packing[binary.BigEndian.Uint16(q.Key[max(0, q.KeyLen/2-2):])%uint16(len(s.fast.packing))]
	if !turn.CompareAndSwap(false, true) {
		return
	}
	defer turn.Store(false)
	p := &packer{ctx: ctx, s: s, live: live, q: q, name: q.Text()}
	began := time.Now()
	answer, mark, ok := p.pack(nameError)
	if took := time.Since(began); took > slowPacking {
		s.fast.packAfter.Store(began.Add((packPause + 1) * took).UnixNano())
	}
	if !ok {
		return
	}
	// If Put fails, the slow path keeps answering.
	_ = live.packed.table.Put(q.Key[:q.KeyLen], answer, mark, s.fast.versions.Current)
}

// Answers for services with hundreds of instances take milliseconds to pack. After such a slow
// pack, no large answer is packed for packPause times its duration, which caps the cost of
// constantly changing services at 5% of a CPU. The slow path answers in the meantime.
const (
	slowPacking = time.Millisecond
	largeAnswer = 8 << 10 // size in bytes at which packing takes about slowPacking
	packPause   = 19
)

// expensive reports whether repacking the answer to q is likely to be slow or to fail. It
// reports false if q has not been packed before.
func expensive(live *live, q *fastpath.Query) bool {
	probe := [1]fastpath.Probe{{Key: q.Key[:q.KeyLen]}}
	live.packed.table.Find(probe[:])
	e := probe[0].Entry
	return e != nil && (len(e.Answer()) == 0 || len(e.Answer()) > largeAnswer)
}

// packedEntry returns the valid entry for a query, or nil.
func (s *Server) packedEntry(live *live, q *fastpath.Query) *fastpath.Entry {
	probe := [1]fastpath.Probe{{Key: q.Key[:q.KeyLen]}}
	live.packed.table.Find(probe[:])
	e := probe[0].Entry
	if e == nil || !s.fast.versions.Current(e) || e.Validity().Expires != 0 && time.Now().Unix() >= e.Validity().Expires {
		return nil
	}
	return e
}

// packer holds the state for packing the answer to one query.
type packer struct {
	ctx  context.Context
	s    *Server
	live *live
	q    *fastpath.Query
	name string // case-folded query name
}

// pack returns the packed answer, its validity, and whether to store it in the table. An empty
// answer marks the query as unpackable, which prevents retries until the data changes.
func (p *packer) pack(nameError bool) (fastpath.Answer, fastpath.Validity, bool) {
	none := fastpath.Validity{}
	rec := &recorder{Source: p.s.deps.Source, f: p.s.fast, own: p.live.cfg.Datacenter}
	z := p.live.packed.zone.With(rec, rec.shuffle)
	name := z.Parse(p.name)
	if name.Arpa && name.Kind == zone.Empty && p.s.recursor.On() {
		return nil, none, false
	}
	switch name.Kind {
	case zone.Service, zone.Node, zone.Reverse, zone.Empty:
	default:
		return nil, none, false
	}
	if name.Datacenter == "any" || name.Datacenter == "all" {
		return nil, none, false // the set of datacenters may change
	}
	if nameError && (z.Remote(name) || p.absent()) {
		return nil, none, false // nonexistent names are unbounded and would fill the table
	}
	a := z.AnswerTo(p.ctx, name, p.q.Type, netip.Addr{})
	if a.Err != nil || a.Stale || !a.Authoritative {
		return nil, none, false
	}
	rec.unpackable = rec.unpackable || a.Source != "" || !a.Until.IsZero() // the name is steered
	rec.unpackable = rec.unpackable || a.Scoped                            // a target is the name of a prepared query
	if rec.unpackable && rec.found && len(a.Answer) > 0 {
		mark := rec.validity
		mark.Expires = time.Now().Add(packRetry).Unix()
		return nil, mark, true
	}
	if rec.unpackable {
		return nil, none, false
	}
	switch {
	case rec.lookups > 0 && !rec.found && a.Rcode == dns.RcodeSuccess:
		return nil, none, false // empty non-terminals are unbounded and would fill the table
	case rec.lookups == 0:
		if name.Kind != zone.Empty || z.Remote(name) {
			return nil, none, false
		}
		// Names that have only keywords do not depend on the catalog.
		rec.validity.Slot, rec.validity.Version = p.s.fast.versions.Of("", uint8(view.KindIndex), "")
		rec.validity.Session = p.s.fast.source.Validity("").Session
	case a.Rcode == dns.RcodeNameError:
		if !rec.found || name.Tag != "" || name.Port != 0 || name.Instance != "" || name.Kind == zone.Reverse {
			return nil, none, false
		}
	case a.Rcode != dns.RcodeSuccess:
		return nil, none, false
	}
	if rec.validity.Session == 0 {
		return nil, none, false
	}
	answer, ok := p.encode(name.Kind, &a, rec.shuffled)
	if !ok {
		answer = nil
	}
	return answer, rec.validity, len(a.Answer) > 0 || ok
}

// packRetry is how long to wait before trying again to pack an answer that needed several
// lookups. Each attempt costs as much as a slow-path answer.
const packRetry = 2 * time.Second

// absent reports whether the query name is known not to exist.
func (p *packer) absent() bool {
	label, node, ok := p.live.packed.negative.Split(p.q)
	kind := view.KindService
	if node {
		kind = view.KindNode
	}
	return ok && p.s.fast.source.Lacks("", kind, label)
}
