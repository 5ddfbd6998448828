package authdns

import (
	"context"
	"slices"

	"github.com/miekg/dns"

	"consul.internal/model/catalog"
)

// aliasOf returns the host name to use as the service's CNAME target. It returns "" if any
// instance has an IP address of the family, because a CNAME cannot coexist with other records.
func (q *query) aliasOf(insts []*catalog.Instance, fam family) string {
	host := ""
	for _, i := range insts {
		e := q.endpoint(i, fam)
		if e.addr.IsValid() {
			return ""
		}
		if host == "" {
			host = e.host
		}
	}
	return host
}

// cnameTo answers with a CNAME pointing to host, plus host's records if host is in the zone. If the lookup of host fails, the entire
// answer fails, because a stub resolver takes a lone CNAME to mean "no address".
func (q *query) cnameTo(host string, ttl uint32) Reply {
	r := Reply{Answer: []dns.RR{&dns.CNAME{Hdr: header(q.name.Owner, dns.TypeCNAME, ttl), Target: host}}}
	more := q.resolveTarget(q.remoteCtx, host, q.qtype, q.chain-1, ttl)
	if more.Err != nil {
		return more
	}
	for _, rr := range more.Answer {
		// Skip duplicate CNAMEs, which occur when host names in the catalog form a loop.
		if rr.Header().Rrtype == dns.TypeCNAME && slices.ContainsFunc(r.Answer, func(o dns.RR) bool { return dns.IsDuplicate(o, rr) }) {
			continue
		}
		r.Answer = append(r.Answer, rr)
	}
	if more.Rcode == dns.RcodeSuccess && len(more.Ns) > 0 && more.Ns[0].Header().Rrtype == dns.TypeSOA { // NODATA
		soa, err := q.soa(q.name.Zone)
		if err != nil {
			return Reply{Rcode: dns.RcodeServerFailure, Err: err}
		}
		r.Ns = []dns.RR{soa}
	}
	return r
}

// resolveTarget returns the reply for target, or an empty one if the client must resolve it. The
// answers inherit ttl from the referring record.
func (q *query) resolveTarget(remoteCtx context.Context, target string, qtype uint16, chain int, ttl uint32) Reply {
	if chain <= 0 || qtype == dns.TypeCNAME {
		return Reply{}
	}
	name := q.z.Parse(target)
	if (name.Kind == Outside || name.Kind == Nothing || name.Arpa) && !q.z.Owns(q.ctx, name) {
		return Reply{}
	}
	sub := &query{z: q.z, ctx: q.ctx, remoteCtx: remoteCtx, name: name, qtype: qtype, client: q.client, chain: chain, nested: true}
	if q.z.beyondAgent(name) {
		sub.ctx = remoteCtx
	}
	r := sub.resolve()
	q.scoped = q.scoped || sub.scoped || sub.choice.Steered() || sub.own != nil
	q.stale = q.stale || (sub.stale && r.Err == nil)
	r.Answer = slices.DeleteFunc(r.Answer, func(rr dns.RR) bool {
		t := rr.Header().Rrtype
		addressForANY := qtype == dns.TypeANY && (t == dns.TypeA || t == dns.TypeAAAA)
		return t != dns.TypeCNAME && t != qtype && !addressForANY
	})
	for _, rr := range r.Answer {
		rr.Header().Ttl = ttl
	}
	return r
}
