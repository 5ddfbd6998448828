package dnsserver

import (
	"bytes"
	"slices"

	"github.com/miekg/dns"

	"consul.internal/dnsserver/authdns"
	"consul.internal/dnsserver/fastpath"
)

// verify reports whether the packed answer matches the DNS library's encoding, with the records
// in catalog order. It also tries SRV records in reverse order, because only their encoding depends on their position.
func (p *packer) verify(answer fastpath.Answer, a *authdns.Reply) bool {
	reverse := func(n int, swap func(i, j int)) {
		for i := range n / 2 {
			swap(i, n-1-i)
		}
	}
	if len(a.Answer) < 2 || p.q.Type != dns.TypeSRV {
		return p.matches(answer, a, keepOrder)
	}
	if !p.matches(answer, a, keepOrder) {
		return false
	}
	answers := slices.Clone(a.Answer)
	slices.Reverse(answers)
	return p.matches(answer, withAnswers(a, answers), reverse)
}

func (p *packer) matches(answer fastpath.Answer, a *authdns.Reply, order authdns.Shuffle) bool {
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
	if most := p.live.cfg.ARecordLimit; most > 0 && most < len(a.Answer) && p.q.Type != dns.TypeSRV && !a.Stored() {
		// The reply contains only the first ARecordLimit records.
		m := p.message(a)
		m.Answer = a.Answer[:most]
		if want, err = m.Pack(); err != nil {
			return false
		}
	}
	q := *p.q
	q.EDNS, q.Flags, q.Lower = false, 0, true
	size := 2 * len(want) // leave slack: the DNS library's size estimate counts escapes in TXT records
	got := make([]byte, size+plainOPT)
	copy(got, want[:p.questionEnd()])
	r := p.s.fast.replies.Get().(*fastpath.Reply)
	defer p.s.fast.replies.Put(r)
	r.Serial, r.Room, r.Order.Shuffle = serial, fastpath.Room{Size: size, Answers: fastpath.MaxRecords}, order
	n, cut, ok := answer.Write(got, &q, r)
	return ok && !cut && bytes.Equal(got[:n], want)
}
