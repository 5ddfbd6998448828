package authdns

import (
	"slices"

	"github.com/miekg/dns"

	"consul.internal/model/catalog"
	"consul.internal/steer"
)

// Labels that select several datacenters. A datacenter with such a name takes precedence.
const (
	labelAny = "any" // the nearest datacenter with healthy instances, starting with the local one
	labelAll = "all"
)

// everywhere reports whether the query names "any" or "all" instead of a single datacenter.
func (q *query) everywhere() bool {
	dc := q.name.Datacenter
	if (dc != labelAny && dc != labelAll) || q.z.opt.Datacenters == nil || catalog.EqualFold(dc, q.z.opt.Datacenter) {
		return false
	}
	return !slices.Contains(q.z.opt.Datacenters(q.remoteCtx).All(), dc)
}

// answerFromAll answers with the instances of several targets.
func (q *query) answerFromAll(targets []steer.Target) Reply {
	replies := make([]Reply, len(targets))
	for i, t := range targets {
		part := *q
		replies[i] = part.answerFrom(t)
		q.stale, q.scoped = q.stale || part.stale, q.scoped || part.scoped
		q.limit = max(q.limit, part.limit)
	}
	return q.merge(replies)
}

// answerFrom answers with the instances of one target.
func (q *query) answerFrom(t steer.Target) Reply {
	q.name.Datacenter = catalog.Fold(t.Datacenter) // may have changed through a redirect or failover
	return q.endpoints(t.Instances, q.ttl(t.Instances))
}

// byTarget sorts the additional records into the order of the SRV records that they belong to. This gives a merged reply the same
// layout as a single datacenter's reply.
func byTarget(answers, extra []dns.RR) []dns.RR {
	first := map[string]int{}
	for n, rr := range slices.Backward(answers) {
		if srv, is := rr.(*dns.SRV); is {
			first[srv.Target] = n
		}
	}
	groups, at := make([][]dns.RR, len(answers)), 0
	for _, rr := range extra {
		if n, known := first[rr.Header().Name]; known && rr.Header().Rrtype != dns.TypeTXT {
			// A record owned by an SRV target goes into that target's group. TXT records and other names stay with the preceding
			// record.
			at = n
		}
		groups[at] = append(groups[at], rr)
	}
	return slices.Concat(groups...)
}

// merge combines the replies of several datacenters. CNAME records are left out if there are
// addresses, as a name with a CNAME record must not have other records.
func (q *query) merge(replies []Reply) Reply {
	var out Reply
	startsWithCNAME := func(r Reply) bool { return len(r.Answer) > 0 && r.Answer[0].Header().Rrtype == dns.TypeCNAME }
	plain := slices.DeleteFunc(slices.Clone(replies), func(r Reply) bool { return startsWithCNAME(r) || len(r.Answer) == 0 })
	if len(plain) == 0 {
		i := max(0, slices.IndexFunc(replies, startsWithCNAME))
		return replies[i]
	}
	seen := map[string]bool{}
	for _, r := range plain {
		for _, rr := range r.Answer {
			if text := rr.String(); !seen[text] && len(out.Answer) <= maxAnswers { // allow one extra record so that Fit reports truncation
				seen[text] = true
				out.Answer = append(out.Answer, rr)
			}
		}
		out.Extra = append(out.Extra, r.Extra...)
	}
	q.z.shuffle(len(out.Answer), func(a, b int) { out.Answer[a], out.Answer[b] = out.Answer[b], out.Answer[a] })
	out.Extra = byTarget(out.Answer, out.Extra)
	if limit := q.z.opt.ARecordLimit; limit > 0 && q.qtype != dns.TypeSRV && q.qtype != dns.TypeTXT && len(out.Answer) > limit {
		out.Answer = out.Answer[:limit]
	}
	return out
}
