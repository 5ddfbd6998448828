package dnsserver

import (
	"bytes"
	"context"
	"encoding/binary"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/miekg/dns"

	"consul.internal/dnsserver/fastpath"
	"consul.internal/dnsserver/zone"
	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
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

// newPacked builds the fast-path state for cfg. It returns nil if the fast path cannot be used.
func (s *Server) newPacked(cfg *Config, opt zone.Options) *packed {
	if s.fast == nil || cfg.DisableCompression {
		return nil
	}
	fold := func(d string) string { return catalog.Fold(dns.Fqdn(strings.TrimPrefix(d, "."))) }
	dc := catalog.Fold(cfg.Datacenter)
	z := fastpath.Zone{
		Domains:  []string{fold(cfg.Domain)},
		Services: []string{"service", "service." + dc, "service." + dc + ".dc"},
		Nodes:    []string{"node", "node." + dc, "node." + dc + ".dc"},
		TTL:      cfg.SOA.MinTTL, Refresh: cfg.SOA.Refresh, Retry: cfg.SOA.Retry, Expire: cfg.SOA.Expire, Minimum: cfg.SOA.MinTTL,
	}
	if cfg.AltDomain != "" {
		z.Domains = append(z.Domains, fold(cfg.AltDomain))
	}
	negative, err := fastpath.NewNegative(z)
	if err != nil {
		return nil // the fast path cannot encode this domain
	}
	opt.ARecordLimit, opt.Unbounded = 0, true // pack all records; each reply picks its own random subset
	return &packed{
		table:    fastpath.New(fastpath.DefaultConfig()),
		negative: negative,
		zone:     zone.New(opt, s.deps.Source, func(int, func(i, j int)) {}),
	}
}

// recorder is a zone.Source that records which data an answer is made from.
type recorder struct {
	zone.Source
	f          *fast
	mu         sync.Mutex // the zone may run lookups concurrently
	own        string     // name of the local datacenter
	validity   fastpath.Validity
	lookups    int  // number of lookups made for the answer
	found      bool // the service, node or address exists
	unpackable bool // the answer cannot be packed
	shuffled   int  // number of instances passed to shuffle
}

// shuffle counts the instances and keeps their order.
func (r *recorder) shuffle(n int, _ func(i, j int)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.shuffled += n
}

func (r *recorder) begin(dc string, s view.Subject) {
	number, ok := r.f.datacenterID(dc)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.lookups++
	if !ok || r.lookups > 1 {
		r.unpackable = true
		return
	}
	r.validity.Datacenter = number
	r.validity.Slot, r.validity.Version = r.f.versions.Of(dc, uint8(s.Kind), s.Name)
	if touch := r.f.source.Validity(dc).Touch; touch > 0 {
		r.validity.Expires = time.Now().Add(touch).Unix()
	}
}

func (r *recorder) end(found bool, st view.State, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.validity.Session, r.found = st.Session, found
	if err != nil || st.Stale || st.Session == 0 {
		r.unpackable = true
	}
}

// Service implements zone.Source.
func (r *recorder) Service(ctx context.Context, dc, name string) (*view.Service, view.State, error) {
	r.begin(r.canonical(dc), view.Subject{Kind: view.KindService, Name: catalog.Fold(name)})
	v, st, err := r.Source.Service(ctx, dc, name)
	r.end(v != nil, st, err)
	return v, st, err
}

// Endpoints implements zone.Source.
func (r *recorder) Endpoints(ctx context.Context, dc, service string) (*view.Service, view.State, error) {
	r.begin(r.canonical(dc), view.EndpointsSubject(service))
	v, st, err := r.Source.Endpoints(ctx, dc, service)
	r.end(v != nil, st, err)
	return v, st, err
}

// Node implements zone.Source.
func (r *recorder) Node(ctx context.Context, dc, name string) (*view.Node, view.State, error) {
	r.begin(r.canonical(dc), view.Subject{Kind: view.KindNode, Name: catalog.Fold(name)})
	v, st, err := r.Source.Node(ctx, dc, name)
	r.end(v != nil, st, err)
	return v, st, err
}

// Address implements zone.Source.
func (r *recorder) Address(ctx context.Context, dc string, a netip.Addr) (*view.Address, view.State, error) {
	r.begin(r.canonical(dc), view.AddressSubject(a))
	v, st, err := r.Source.Address(ctx, dc, a)
	r.end(v != nil, st, err)
	return v, st, err
}

// canonical returns "" if dc is the local datacenter, as the fast path expects, and dc otherwise.
func (r *recorder) canonical(dc string) string {
	if catalog.EqualFold(dc, r.own) {
		return ""
	}
	return dc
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

var errUnsupported = fault.Newf(fault.Invalid, "this DNS answer cannot be cached in encoded form; it is built for each query instead")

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

// encode packs an answer in the shape that fits it, and verifies the result against the DNS
// library.
func (p *packer) encode(kind zone.Kind, a *zone.Reply, shuffled int) (answer fastpath.Answer, ok bool) {
	var err error
	several := kind == zone.Service && len(a.Answer) > 1
	switch {
	case a.Limited:
		return nil, false // each reply omits a different set of records
	case several && p.live.cfg.Sort == sortNear:
		return nil, false // the order depends on more than the service
	case several && shuffled != len(a.Answer):
		// Some instances have no record or share one. Shuffling the records would then not give
		// each instance the same chance.
		return nil, false
	case kind == zone.Service && p.q.Type == dns.TypeSRV && len(a.Answer) > 0:
		answer, err = p.targets(a)
	case kind == zone.Service && (p.q.Type == dns.TypeA || p.q.Type == dns.TypeAAAA) && p.uniform(a):
		answer, err = p.addresses(a)
	case several:
		return nil, false
	default:
		answer, err = p.static(a)
	}
	if err != nil || answer == nil {
		return nil, false
	}
	if len(a.Answer) <= sample || !several {
		return answer, p.verify(answer, a)
	}
	some := firstOf(a, sample)
	part := p.targets
	if p.q.Type != dns.TypeSRV {
		part = p.addresses
	}
	trial, err := part(some)
	return answer, err == nil && p.verify(trial, some)
}

// sample is how many records of a large answer are verified. All records have the same form,
// and names beyond the range of compression pointers are written in full.
const sample = 32

// firstOf returns a copy of the reply reduced to its first n answers and their additional records.
func firstOf(a *zone.Reply, n int) *zone.Reply {
	b := *a
	b.Answer, b.Extra = a.Answer[:n], nil
	targets := map[string]bool{}
	for _, rr := range b.Answer {
		if srv, is := rr.(*dns.SRV); is {
			targets[srv.Target] = true
		}
	}
	for _, rr := range a.Extra {
		if targets[rr.Header().Name] {
			b.Extra = append(b.Extra, rr)
		}
	}
	return &b
}

// uniform reports whether the reply consists solely of answer records of the queried type.
func (p *packer) uniform(a *zone.Reply) bool {
	return len(a.Answer) > 0 && len(a.Ns) == 0 && len(a.Extra) == 0 &&
		!slices.ContainsFunc(a.Answer, func(rr dns.RR) bool { return rr.Header().Rrtype != p.q.Type })
}

func (p *packer) addresses(a *zone.Reply) (fastpath.Answer, error) {
	out := fastpath.Addresses{Flags: fastpath.FlagAA, Most: p.live.cfg.ARecordLimit}
	for _, rr := range a.Answer {
		r, err := packRR(rr, p.name)
		if err != nil {
			return nil, err
		}
		out.Records = append(out.Records, r)
	}
	return out.Pack()
}

// packRR packs a record whose owner is the name in the question. The owner becomes a pointer.
func packRR(rr dns.RR, owner string) ([]byte, error) {
	if rr.Header().Name != owner {
		return nil, errUnsupported
	}
	b, err := packPlain(rr)
	if err != nil {
		return nil, err
	}
	return append([]byte{0xC0, headerLen}, b...), nil
}

// packPlain packs a record without its owner and without compression.
func packPlain(rr dns.RR) ([]byte, error) {
	b := make([]byte, dns.Len(rr)+1)
	n, err := dns.PackRR(rr, b, 0, nil, false)
	if err != nil {
		return nil, err
	}
	at := skipName(b, 0)
	if at < 0 || at > n {
		return nil, errUnsupported
	}
	return b[at:n], nil
}

// targets packs an SRV answer that has addresses for all targets.
func (p *packer) targets(a *zone.Reply) (fastpath.Answer, error) {
	out := fastpath.Targets{Flags: fastpath.FlagAA, Lower: true}
	groups := map[string]int{} // index in out.Groups, keyed by target name
	folded := map[string]bool{}
	for _, rr := range a.Answer {
		srv, is := rr.(*dns.SRV)
		if !is {
			return nil, errUnsupported
		}
		r, err := packRR(rr, p.name)
		if err != nil {
			return nil, err
		}
		g, known := groups[srv.Target]
		if !known {
			fold := catalog.Fold(srv.Target)
			if folded[fold] {
				return nil, errUnsupported // two targets differ only in case
			}
			folded[fold] = true
			g = len(groups)
			groups[srv.Target] = g
			out.Groups = append(out.Groups, fastpath.Group{})
		}
		out.Records = append(out.Records, fastpath.Target{Record: r, Group: g})
	}
	for _, rr := range a.Extra {
		g, known := groups[rr.Header().Name]
		if !known {
			return nil, errUnsupported
		}
		b, err := packPlain(rr)
		if err != nil {
			return nil, err
		}
		switch rr.Header().Rrtype {
		case dns.TypeA, dns.TypeAAAA:
			out.Groups[g].Addresses = append(out.Groups[g].Addresses, b)
		case dns.TypeTXT:
			out.Groups[g].Texts = append(out.Groups[g].Texts, b)
		default:
			return nil, errUnsupported
		}
	}
	for _, g := range out.Groups {
		if len(g.Addresses) == 0 {
			return nil, errUnsupported // the slow path may resolve this target through the recursors
		}
	}
	return out.Pack()
}

// static packs an answer whose records have a fixed order.
func (p *packer) static(a *zone.Reply) (fastpath.Answer, error) {
	for _, rr := range a.Answer {
		if rr.Header().Rrtype == dns.TypeCNAME {
			return nil, errUnsupported // the slow path may resolve the CNAME through the recursors
		}
	}
	m := p.message(a)
	size := m.Len()
	b, err := m.Pack()
	if err != nil {
		return nil, err
	}
	m.Compress = false
	plain := m.Len()
	m.Compress = true
	out := fastpath.Static{
		Flags: fastpath.FlagAA | uint16(a.Rcode), Lower: !ownerOnly(a),
		Answers: len(a.Answer), Ns: len(a.Ns), Extra: len(a.Extra),
		Body: b[p.questionEnd():], Plain: plain, Size: size, Serial: -1,
	}
	if len(a.Ns) > 0 {
		soa, is := a.Ns[0].(*dns.SOA)
		if !is || len(a.Ns) > 1 {
			return nil, errUnsupported
		}
		// Locate the serial by packing again with its bits inverted and comparing the results.
		other := *soa
		other.Serial = ^soa.Serial
		m.Ns = []dns.RR{&other}
		c, err := m.Pack()
		if err != nil {
			return nil, err
		}
		for i := range b {
			if b[i] != c[i] {
				out.Serial = i - p.questionEnd()
				break
			}
		}
	}
	return out.Pack()
}

// ownerOnly reports whether the records contain no name other than the query name. Such an
// answer is valid however the query name is capitalized.
func ownerOnly(a *zone.Reply) bool {
	for _, list := range [][]dns.RR{a.Answer, a.Ns, a.Extra} {
		for _, rr := range list {
			switch rr.Header().Rrtype {
			case dns.TypeA, dns.TypeAAAA, dns.TypeTXT:
			default:
				return false
			}
			if rr.Header().Name != a.Answer[0].Header().Name {
				return false
			}
		}
	}
	return len(a.Answer) > 0
}

// questionEnd returns the offset of the end of the question in a message.
func (p *packer) questionEnd() int { return headerLen + len(p.q.Name()) + 4 }

// message returns the reply as the slow path would build it.
func (p *packer) message(a *zone.Reply) *dns.Msg {
	m := &dns.Msg{Compress: true, Question: []dns.Question{{Name: p.name, Qtype: p.q.Type, Qclass: dns.ClassINET}}}
	m.Response, m.Authoritative, m.Rcode = true, true, a.Rcode
	m.Answer, m.Ns, m.Extra = a.Answer, a.Ns, a.Extra
	return m
}

// verify reports whether the packed answer matches the DNS library's encoding, with the records
// in both catalog order and reverse order.
func (p *packer) verify(answer fastpath.Answer, a *zone.Reply) bool {
	reverse := func(n int, swap func(i, j int)) {
		for i := range n / 2 {
			swap(i, n-1-i)
		}
	}
	keep := func(int, func(i, j int)) {}
	if len(a.Answer) < 2 || len(a.Ns) > 0 || p.q.Type == dns.TypeANY || p.q.Type == dns.TypeTXT {
		return p.matches(answer, a, keep)
	}
	if !p.matches(answer, a, keep) {
		return false
	}
	b := *a
	b.Answer = slices.Clone(a.Answer)
	slices.Reverse(b.Answer)
	b.Extra = nil
	seen := map[string]bool{}
	for _, rr := range b.Answer {
		srv, is := rr.(*dns.SRV)
		if !is || seen[srv.Target] {
			continue
		}
		seen[srv.Target] = true
		for _, e := range a.Extra {
			if e.Header().Name == srv.Target {
				b.Extra = append(b.Extra, e)
			}
		}
	}
	return p.matches(answer, &b, reverse)
}

func (p *packer) matches(answer fastpath.Answer, a *zone.Reply, order zone.Shuffle) bool {
	want, err := p.message(a).Pack()
	if err != nil || len(want) > 1<<14 {
		return false
	}
	serial := uint32(0)
	if len(a.Ns) == 1 {
		if soa, is := a.Ns[0].(*dns.SOA); is {
			serial = soa.Serial
		}
	}
	if most := p.live.cfg.ARecordLimit; most > 0 && most < len(a.Answer) && p.q.Type != dns.TypeSRV {
		// The reply contains only the first ARecordLimit records.
		m := p.message(a)
		m.Answer = a.Answer[:most]
		if want, err = m.Pack(); err != nil {
			return false
		}
	}
	q := *p.q
	q.EDNS, q.Flags, q.Lower = false, 0, true
	got := make([]byte, len(want)+plainOPT)
	copy(got, want[:p.questionEnd()])
	r := p.s.fast.replies.Get().(*fastpath.Reply)
	defer p.s.fast.replies.Put(r)
	r.Serial, r.Room, r.Order.Shuffle = serial, fastpath.Room{Size: 1 << 16, Answers: fastpath.MaxRecords}, order
	n, cut, ok := answer.Write(got, &q, r)
	return ok && !cut && bytes.Equal(got[:n], want)
}
