package dnsserver

import (
	"bytes"
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"github.com/miekg/dns"

	"consul.internal/dnsserver/authdns"
	"consul.internal/dnsserver/fastpath"
	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/steer"
)

var errUnsupported = fault.Newf(fault.Invalid, "this DNS answer cannot be cached in encoded form; it is built for each query instead")

// encode packs reply a in the fast-path format that suits it, and verifies the result against the DNS library's encoding. literal
// means that a record's target is an instance's host name, whose case must be preserved.
func (p *packer) encode(name authdns.Name, a *authdns.Reply, literal bool) (answer fastpath.Answer, ok bool) {
	var err error
	kind := name.Kind
	several := kind == authdns.Service && len(a.Answer) > 1
	switch {
	case a.Draw != nil && len(a.Answer) > 0: // an RFC 2782 name can have a Draw but no address records
		answer, err = p.drawn(a)
		return answer, err == nil
	case a.Limited:
		return nil, false // each reply omits a different set of records
	case several && p.live.cfg.Sort == sortNear:
		return nil, false // the order depends on more than the service
	case kind == authdns.Service && !p.hasSameOdds(a):
		return nil, false
	case kind == authdns.Service && p.q.Type == dns.TypeSRV && len(a.Answer) > 0:
		answer, err = p.targets(a)
	case kind == authdns.Service && (p.q.Type == dns.TypeA || p.q.Type == dns.TypeAAAA) && p.uniform(a):
		answer, err = p.addresses(a)
	case several:
		return nil, false
	default:
		answer, err = p.static(a)
	}
	if err != nil || answer == nil {
		return nil, false
	}
	if repeatsDomain(name, a, literal) {
		answer.SetDomain(len(name.Zone) + 1)
	}
	some, trial := a, answer
	if len(a.Answer) > sample && several {
		part := p.targets
		if p.q.Type != dns.TypeSRV {
			part = p.addresses
		}
		some = withAnswers(a, a.Answer[:sample])
		trial, err = part(some)
	}
	if err != nil || !p.verify(trial, some) {
		return nil, false
	}
	if several && !a.Choice.Policy.All && len(a.Origins.Addresses) > len(a.Answer) {
		answer, err = answer.WithInstances(numbered(a.Origins.Addresses))
	}
	return answer, err == nil
}

// numbered assigns consecutive numbers to the distinct addresses in addrs, and returns the number of each element. The zero Addr
// gets -1.
func numbered(addrs []netip.Addr) []int {
	out, numbers := make([]int, len(addrs)), map[netip.Addr]int{{}: -1}
	for i, addr := range addrs {
		if _, known := numbers[addr]; !known {
			numbers[addr] = len(numbers) - 1
		}
		out[i] = numbers[addr]
	}
	return out
}

// hasSameOdds reports whether the fast path, by shuffling the packed answer, would pick each instance with the same probability as the
// slow path.
func (p *packer) hasSameOdds(a *authdns.Reply) bool {
	c, srv := &a.Choice, p.q.Type == dns.TypeSRV
	limited := func(t steer.Target) bool { return len(t.Instances) > p.live.cfg.ARecordLimit }
	switch {
	case srv && c.Policy.Traffic != nil && !c.Policy.All:
		return true // the slow path shuffles the records too
	case !srv && len(a.Answer) > 1 && c.Policy.All && p.live.cfg.ARecordLimit > 0 && slices.ContainsFunc(c.Used, limited):
		return len(c.Used) == 1 && instancesOf(a) == len(a.Answer) // the limit applies to each datacenter first
	case len(a.Origins.Addresses) > 0 && len(a.Answer) > 1:
		// Both paths shuffle the same thing: records for the datacenter "all", and otherwise instances (see Answer.WithInstances).
		return true
	case len(a.Answer) > 1:
		return instancesOf(a) == len(a.Answer) // the odds are the same only if each instance has a record of its own
	case len(a.Answer) == 1 && (srv || p.q.Type == dns.TypeSVCB || p.q.Type == dns.TypeHTTPS):
		return instancesOf(a) <= 1 // instances merged into one record may differ in fields such as the weight
	}
	return true
}

// instancesOf returns the number of instances that a reply is made from.
func instancesOf(a *authdns.Reply) (n int) {
	for _, t := range a.Choice.Used {
		n += len(t.Instances)
	}
	return n
}

// repeatsDomain reports whether reply a is a lone SOA record, or consists of SRV records whose targets end in the zone's domain.
// Answer.SetDomain lets such an answer serve the query name in any letter case.
func repeatsDomain(name authdns.Name, a *authdns.Reply, literal bool) bool {
	if name.Arpa || a.Own != nil {
		return false
	}
	if len(a.Answer) == 0 {
		return len(a.Ns) == 1 && len(a.Extra) == 0
	}
	return name.Kind == authdns.Service && !literal && !slices.ContainsFunc(a.Answer, func(rr dns.RR) bool {
		srv, is := rr.(*dns.SRV)
		return !is || !strings.HasSuffix(srv.Target, "."+name.Zone)
	})
}

// sample is how many records of a large answer are verified. All records have the same form.
const sample = 32

// withAnswers returns a copy of reply a with the given answer records. It keeps only the additional records that belong to those
// answers, in matching order.
func withAnswers(a *authdns.Reply, answers []dns.RR) *authdns.Reply {
	type set struct {
		owner string
		text  bool
	}
	left := map[set][]dns.RR{}
	for _, rr := range a.Extra {
		s := set{rr.Header().Name, rr.Header().Rrtype == dns.TypeTXT}
		left[s] = append(left[s], rr)
	}
	b := *a
	b.Answer, b.Extra = answers, nil
	for _, rr := range answers {
		if srv, is := rr.(*dns.SRV); is {
			for _, s := range []set{{srv.Target, false}, {a.Origins.Nodes[srv], true}} {
				b.Extra = append(b.Extra, left[s]...)
				delete(left, s)
			}
		}
	}
	return &b
}

// uniform reports whether the reply consists solely of answer records of the queried type.
func (p *packer) uniform(a *authdns.Reply) bool {
	return len(a.Answer) > 0 && len(a.Ns) == 0 && len(a.Extra) == 0 &&
		!slices.ContainsFunc(a.Answer, func(rr dns.RR) bool { return rr.Header().Rrtype != p.q.Type })
}

func (p *packer) addresses(a *authdns.Reply) (fastpath.Answer, error) {
	out, err := p.addressesOf(a.Answer)
	if err != nil {
		return nil, err
	}
	return out.Pack()
}

func (p *packer) addressesOf(records []dns.RR) (fastpath.Addresses, error) {
	out := fastpath.Addresses{Flags: fastpath.FlagAA, Most: p.live.cfg.ARecordLimit}
	for _, rr := range records {
		r, err := packRR(rr, p.name)
		if err != nil {
			return out, err
		}
		out.Records = append(out.Records, r)
	}
	return out, nil
}

// drawn packs the address answer for a name with a traffic policy. It includes all candidate addresses, so that the fast path can
// make a weighted pick for each query.
func (p *packer) drawn(a *authdns.Reply) (fastpath.Answer, error) {
	d := a.Draw
	// Leave these cases to the slow path. A nil record stands for a CNAME. With more instances than fit in a message, the slow path
	// picks differently.
	if slices.Contains(d.Records, nil) || d.Pick.Mode() == steer.InOrder || instancesOf(a) > authdns.RoomTCP(p.q.Type).Answers {
		return nil, errUnsupported
	}
	out := fastpath.Drawn{Pick: d.Pick, Largest: cmp.Or(a.Choice.Policy.Traffic.AnswerCount(), len(d.Records))}
	for _, source := range d.Sources {
		out.Levels = append(out.Levels, levelOf(source))
	}
	var err error
	if out.Addresses, err = p.addressesOf(d.Records); err != nil {
		return nil, err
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
func (p *packer) targets(a *authdns.Reply) (fastpath.Answer, error) {
	out := fastpath.Targets{Flags: fastpath.FlagAA, Name: p.q.Name(), MostExtra: authdns.MaxExtra}
	groups := map[string]int{"": fastpath.NoGroup} // index in out.Groups, keyed by name
	folded := map[string]bool{}
	var wire [256]byte
	for _, rr := range a.Answer {
		srv, is := rr.(*dns.SRV)
		if !is {
			return nil, errUnsupported
		}
		r, err := packRR(rr, p.name)
		if err != nil {
			return nil, err
		}
		node := a.Origins.Nodes[srv]
		for _, name := range []string{srv.Target, node} {
			if _, known := groups[name]; known {
				continue
			}
			n, err := dns.PackDomainName(name, wire[:], 0, nil, false)
			if err != nil || folded[catalog.Fold(name)] { // two names differ only in case
				return nil, errUnsupported
			}
			groups[name], folded[catalog.Fold(name)] = len(out.Groups), true
			out.Groups = append(out.Groups, fastpath.Group{Name: bytes.Clone(wire[:n])})
		}
		out.Records = append(out.Records, fastpath.Target{Record: r, Group: groups[srv.Target], Node: groups[node]})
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
	for _, r := range out.Records {
		if len(out.Groups[r.Group].Addresses) == 0 {
			return nil, errUnsupported // the slow path may resolve this target through the recursors
		}
	}
	return out.Pack()
}

// static packs an answer whose records have a fixed order.
func (p *packer) static(a *authdns.Reply) (fastpath.Answer, error) {
	for _, rr := range a.Answer {
		if rr.Header().Rrtype == dns.TypeCNAME {
			return nil, errUnsupported // the slow path may resolve the CNAME through the recursors
		}
	}
	return p.fixed(a, true)
}

// fixed packs an answer whose records have a fixed order. Unlike static, it accepts CNAME records. If ofCatalog is set, each
// reply's SOA record gets the catalog's current serial.
func (p *packer) fixed(a *authdns.Reply, ofCatalog bool) (fastpath.Answer, error) {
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
		Flags: fastpath.FlagAA | uint16(a.Rcode), Lower: !ownerOnly(p.q.Name(), a),
		Answers: len(a.Answer), Ns: len(a.Ns), Extra: len(a.Extra),
		Body: b[p.questionEnd():], Plain: plain, Size: size, Serial: -1,
	}
	if len(a.Ns) > 0 && ofCatalog {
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

// ownerOnly reports whether the records repeat no part of the query name, except as their owner. Such an
// answer is valid however the query name is capitalized.
func ownerOnly(qname []byte, a *authdns.Reply) bool {
	for _, list := range [][]dns.RR{a.Answer, a.Ns, a.Extra} {
		for _, rr := range list {
			switch rr.Header().Rrtype {
			case dns.TypeA, dns.TypeAAAA, dns.TypeTXT:
			case dns.TypePTR:
				if !bytes.HasSuffix(qname, arpa) || strings.HasSuffix(rr.(*dns.PTR).Ptr, reverseZone) {
					return false
				}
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
func (p *packer) message(a *authdns.Reply) *dns.Msg {
	m := &dns.Msg{Compress: true, Question: []dns.Question{{Name: p.name, Qtype: p.q.Type, Qclass: dns.ClassINET}}}
	m.Response, m.Authoritative, m.Rcode = true, true, a.Rcode
	m.Answer, m.Ns, m.Extra = a.Answer, a.Ns, a.Extra
	return m
}
