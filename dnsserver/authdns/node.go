package authdns

import (
	"errors"

	"github.com/miekg/dns"

	"consul.internal/model/lookups"
	"consul.internal/view"
)

// node answers queries for the name of a node.
func (q *query) node() Reply {
	n, st, err := q.z.src.Node(q.ctx, q.name.Datacenter, q.name.Label)
	if err != nil {
		return q.failed(err)
	}
	q.note(st)
	q.found(n != nil)
	switch {
	case n == nil && q.z.src.Below(q.ctx, q.name.Datacenter, q.name.Label):
		return q.nodata() // empty non-terminal, such as rack7 when host.rack7 exists
	case n == nil:
		return q.missing()
	}
	ttl := q.z.nodeTTL
	text := func() []dns.RR { return textRRs(q.name.Owner, n.Node.Meta, ttl) }
	fam, ok := familyOf(q.qtype)
	switch {
	case q.qtype == dns.TypeTXT:
		if rrs := text(); len(rrs) > 0 {
			return Reply{Answer: rrs}
		}
		return q.nodata()
	case !ok:
		return q.nodata()
	}
	wan := q.wan()
	var r Reply
	e := nodeEndpoint(n.Node, fam, wan)
	switch {
	case e.addr.IsValid():
		r.Answer = []dns.RR{addrRR(q.name.Owner, e.addr, ttl)}
	case e.host != "" && !nodeEndpoint(n.Node, anyFamily, wan).addr.IsValid():
		if r = q.cnameTo(e.host, ttl); r.Err != nil {
			return r
		}
	}
	switch {
	case q.qtype == dns.TypeANY:
		r.Answer = append(r.Answer, text()...)
	case len(r.Answer) > 0 && q.z.opt.NodeMetaTXT:
		r.Extra = text()
	}
	if len(r.Answer) == 0 {
		return q.nodata()
	}
	return r
}

// addr answers queries for a name with an encoded address.
func (q *query) addr() Reply {
	fam, _ := familyOf(q.qtype)
	if !fam.has(q.name.Addr) {
		return q.nodata()
	}
	return Reply{Answer: []dns.RR{addrRR(q.name.Owner, q.name.Addr, q.z.nodeTTL)}}
}

// reverse answers reverse lookups with the first node that has the address and a valid name, or
// else with a service. The default TTL is 0, because addresses are reused.
func (q *query) reverse() Reply {
	a, st, err := q.z.src.Address(q.ctx, "", q.name.Addr)
	// Most addresses are not in the catalog, so treat missing read rights as a miss and let the
	// recursors answer.
	if err != nil && !errors.Is(err, view.ErrNoRights) {
		return q.failed(err)
	}
	q.note(st)
	if a == nil {
		return q.missing()
	}
	target := ""
	for _, n := range a.Nodes {
		if target = nodeName(n.Name, q.z.opt.Datacenter, q.z.primary.name); target != "" {
			q.foundHere(lookups.Node, n.Name)
			break
		}
	}
	for k := 0; target == "" && k < len(a.Services); k++ {
		q.foundHere(lookups.Service, a.Services[k].Service.Name)
		target = serviceName(a.Services[k].Service.Name, q.z.opt.Datacenter, q.z.primary.name)
	}
	switch {
	case target == "":
		return q.missing()
	case q.qtype != dns.TypePTR && q.qtype != dns.TypeANY:
		return q.nodata()
	}
	return Reply{Answer: []dns.RR{&dns.PTR{Hdr: header(q.name.Owner, dns.TypePTR, q.z.ptrTTL), Ptr: target}}}
}

// serviceName returns the DNS name of a service, or "" if it would be invalid.
func serviceName(service, datacenter, domain string) string {
	return validName(escape(service) + "." + labelService + "." + datacenter + "." + domain)
}
