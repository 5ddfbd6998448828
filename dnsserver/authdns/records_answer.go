package authdns

import (
	"slices"
	"strings"

	"github.com/miekg/dns"

	"consul.internal/model/catalog"
	"consul.internal/model/dnszone"
	"consul.internal/model/lookups"
)

// fromZone builds the answer for a name in a user's zone (RFC 1034, section 4.3.2).
func (q *query) fromZone(f *zoneMatch) Reply {
	first := q.own == nil
	if first {
		q.own = &Own{Zone: f.zone.Name, Match: f.Match}
	}
	if len(f.Sets) > 0 {
		q.foundHere(lookups.Record, f.Name)
	}
	q.own.BySerial = q.own.BySerial || f.Outcome != dnszone.Exact || f.name == f.zone.Name
	qtype := dnszone.Type(q.qtype)
	switch {
	case f.Outcome == dnszone.Missing:
		return q.denial(f, dns.RcodeNameError)
	case f.Outcome == dnszone.Renamed:
		return q.renamed(f)
	case f.refers(q.qtype):
		if q.own.Referral = first; !first {
			q.own.Continue = q.name.Owner
		}
		ns := f.Get(dnszone.NS)
		return Reply{Ns: ns.RRs(f.Name), Extra: q.glue(f, ns), Via: Via{Zone: f.Name}}
	}
	var r Reply
	for _, s := range f.Sets {
		if s.Type != dnszone.ALIAS && (s.Type == qtype || q.qtype == dns.TypeANY) {
			rrs := f.zone.RRs(s, q.name.Owner)
			if s.Type.IsAddress() {
				q.z.shuffle(len(rrs), func(a, b int) { rrs[a], rrs[b] = rrs[b], rrs[a] })
			}
			r.Answer, r.Extra = append(r.Answer, rrs...), append(r.Extra, q.glue(f, s)...)
		}
	}
	cname, alias := f.Get(dnszone.CNAME), f.Get(dnszone.ALIAS)
	switch {
	case len(r.Answer) > 0:
		return r
	case cname != nil:
		return q.chase(cname.RRs(q.name.Owner), dnszone.CNAME.Target(cname.Data[0]))
	case alias != nil && (qtype.ByAlias() || q.qtype == dns.TypeANY):
		return q.aliased(f, alias, first)
	}
	return q.denial(f, dns.RcodeSuccess)
}

// denial returns NXDOMAIN or NODATA with the zone's SOA record (RFC 2308, section 3).
func (q *query) denial(f *zoneMatch, rcode int) Reply {
	q.own.BySerial = true
	if f.zone.Name == q.z.primary.name {
		return q.negative(rcode)
	}
	r := Reply{Rcode: rcode}
	if s := f.zone.Get(dnszone.Key{Name: f.zone.Name, Type: dnszone.SOA}); s != nil {
		r.Ns = f.zone.RRs(s, q.spelled(f.zone.Name))
		if soa, ok := r.Ns[0].(*dns.SOA); ok {
			soa.Hdr.Ttl = min(soa.Hdr.Ttl, soa.Minttl)
		}
		if rcode == dns.RcodeNameError && q.qtype == dns.TypeSOA {
			// Prevent negative caching: a DNS update client is looking for the zone, and may create the name next.
			r.Ns[0].Header().Ttl = 0
		}
	}
	return r
}

// spelled rewrites name, which is under the agent's domain, to end in alt_domain if the query used alt_domain.
func (q *query) spelled(name string) string {
	if q.name.Zone == q.z.alt.name && q.name.Zone != "" {
		return strings.TrimSuffix(name, q.z.primary.name) + q.name.Zone
	}
	return name
}

// maxGlue is the maximum number of answer records whose targets' addresses are added. It does not apply to referrals, which need
// all their glue (RFC 9471).
const maxGlue = 16

// glue returns the addresses that the zone has for the targets of NS, MX and SRV records.
func (q *query) glue(f *zoneMatch, s *dnszone.Set) (extra []dns.RR) {
	if t := uint16(s.Type); q.nested || (t != dns.TypeNS && t != dns.TypeMX && t != dns.TypeSRV) {
		return nil
	}
	q.own.BySerial = true
	data, seen, required := s.Data, map[string]bool{}, 0
	if f.Outcome != dnszone.Delegated {
		data = data[:min(len(data), maxGlue)]
	}
	for _, d := range data {
		target := catalog.Fold(s.Type.Target(d))
		// A message holds at most maxAnswers records. Beyond that, add only required (in-domain) glue, so that truncation sees it
		// and sets the TC flag.
		full := len(extra) > maxAnswers && (required > maxAnswers || !dnszone.Within(target, s.Name))
		if full || seen[target] || !dnszone.Within(target, f.zone.Name) {
			continue
		}
		seen[target] = true
		dc := catalog.Fold(q.z.opt.Datacenter)
		m, _ := f.zone.Exactly(target, dc)
		if (s.Type != dnszone.NS && f.zone.Find(target, dc).Outcome != dnszone.Exact) || q.z.Parse(target).Kind > Empty {
			continue // a delegation, a DNAME or a catalog name shadows the target's records
		}
		for _, t := range []uint16{dns.TypeA, dns.TypeAAAA} {
			if addresses := m.Get(dnszone.Type(t)); addresses != nil {
				if extra = append(extra, addresses.RRs(target)...); dnszone.Within(target, s.Name) {
					required += len(addresses.Data)
				}
			}
		}
	}
	return extra
}

// renamed answers for a name below a DNAME record (RFC 6672, section 3.1).
func (q *query) renamed(f *zoneMatch) Reply {
	dname := f.Get(dnszone.DNAME)
	target := q.name.Owner[:len(f.name)-len(f.Name)] + strings.TrimPrefix(dnszone.DNAME.Target(dname.Data[0]), ".")
	records := dname.RRs(q.spelled(f.Name))
	if _, err := dnszone.ParseName(target); err != nil {
		return Reply{Rcode: dns.RcodeYXDomain, Answer: records}
	}
	records = append(records, &dns.CNAME{Hdr: header(q.name.Owner, dns.TypeCNAME, dname.TTL), Target: target})
	if q.qtype == dns.TypeCNAME || q.qtype == dns.TypeANY {
		return Reply{Answer: records}
	}
	return q.chase(records, target)
}

// chase resolves the CNAME target and appends its records to chain. The response code is that of the last name in the chain (RFC
// 6604).
func (q *query) chase(chain []dns.RR, target string) Reply {
	q.followed = append(q.followed, catalog.Fold(q.name.Owner))
	if len(q.followed) > dnszone.MaxChain || slices.Contains(q.followed, catalog.Fold(target)) {
		return Reply{Rcode: dns.RcodeServerFailure, Err: errLoop}
	}
	q.enter(q.z.Parse(target))
	r := q.resolve()
	switch {
	case r.Outside, q.name.Arpa && q.ownMisses(&r):
		q.own.Continue = target
		return Reply{Answer: chain}
	case r.Err != nil:
		return r
	}
	for _, rr := range r.Answer {
		// Skip duplicates: the same DNAME record can apply twice in one chain.
		if rr.Header().Rrtype != dns.TypeDNAME || !slices.ContainsFunc(chain, func(o dns.RR) bool { return dns.IsDuplicate(o, rr) }) {
			chain = append(chain, rr)
		}
	}
	r.Answer = chain
	return r
}

// ownMisses reports whether neither the catalog nor a user's zone has q's .arpa name. r is the local reply for that name.
func (q *query) ownMisses(r *Reply) bool {
	if r.Rcode == dns.RcodeSuccess && q.name.Kind != Empty {
		return false
	}
	f, err := q.find()
	return f == nil && err == nil && !MayExist(r.Err)
}

// enter makes name the current name of q. Prepared queries and names in remote datacenters get the longer remote timeout.
func (q *query) enter(name Name) {
	if q.name = name; name.Kind == Query || q.z.beyondAgent(name) {
		q.ctx = q.remoteCtx
	}
}

// aliased answers with the records of an ALIAS record's target, under the name that was asked.
func (q *query) aliased(f *zoneMatch, alias *dnszone.Set, first bool) Reply {
	asked := q.name
	target := q.z.Parse(alias.Target())
	target.Owner = asked.Owner
	if !target.Aliasable() { // this agent's domain differs from that of the server that accepted the record
		return Reply{Rcode: dns.RcodeServerFailure, Err: errAliasTarget(alias)}
	}
	if q.own.Mixed = !first; first {
		q.own.Alias = new(target)
	}
	q.enter(target)
	r := q.answer()
	if r.Err != nil {
		return r
	}
	if CountCNAMEs(r.Answer) > 0 { // the target has a host name
		q.own.Mixed = true // the next reply may use another instance's host name
		if flat := Flattened(r.Answer); flat != nil {
			return Reply{Answer: flat}
		}
		if q.own.Continue = q.beyond(r.Answer); q.own.Continue != "" {
			q.own.Flatten, q.own.Denial = asked.Owner, q.emptyAlias(f, asked).Ns
			for _, rr := range r.Answer {
				rr.Header().Ttl = 0 // a cached CNAME would hide the name's other records
			}
			return Reply{Answer: r.Answer}
		}
		r.Answer = nil
	}
	if len(r.Answer) > 0 {
		return r
	}
	return q.emptyAlias(f, asked)
}

// emptyAlias returns NODATA for an ALIAS whose target has no records. It caps the negative TTL at the catalog's, because the target
// may get addresses again at any time.
func (q *query) emptyAlias(f *zoneMatch, asked Name) Reply {
	q.name = asked
	r := q.denial(f, dns.RcodeSuccess)
	for _, rr := range r.Ns {
		rr.Header().Ttl = min(rr.Header().Ttl, q.z.opt.SOA.MinTTL)
	}
	return r
}

// beyond returns the target of the CNAME record at the end of chain if upstream servers must resolve it, and "" otherwise.
func (q *query) beyond(chain []dns.RR) string {
	last, ok := chain[len(chain)-1].(*dns.CNAME)
	if !ok {
		return ""
	}
	if _, ok := q.z.Elsewhere(q.ctx, q.z.Parse(last.Target), q.qtype); !ok {
		return ""
	}
	return last.Target
}

// Flattened removes the CNAME and DNAME records from answer. It gives the remaining records the first record's owner name and the
// lowest TTL in answer. It returns nil if no records remain.
func Flattened(answer []dns.RR) (flat []dns.RR) {
	ttl := uint32(maxTTL)
	for _, rr := range answer {
		ttl = min(ttl, rr.Header().Ttl)
		if t := rr.Header().Rrtype; t != dns.TypeCNAME && t != dns.TypeDNAME {
			flat = append(flat, rr)
		}
	}
	for _, rr := range flat {
		rr.Header().Name, rr.Header().Ttl = answer[0].Header().Name, ttl
	}
	return flat
}
