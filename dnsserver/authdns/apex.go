package authdns

import (
	"errors"
	"net/netip"

	"github.com/miekg/dns"

	"consul.internal/model/catalog"
	"consul.internal/view"
)

// maxNS is the maximum number of NS records. Three records with their addresses fit a message
// of 512 bytes (RFC 1035, section 4.2.1).
const maxNS = 3

// soa returns the SOA record of a zone. The serial is the catalog's index, which increases with
// every change and is the same on all servers.
func (q *query) soa(zone string) (dns.RR, error) {
	st, err := q.z.agentSource.State(q.ctx, "")
	remote := q.z.beyondAgent(q.name) // for a remote name, the local view supplies only the serial number
	if err != nil && remote {
		_, err = q.z.src.State(q.ctx, q.name.Datacenter)
		if err != nil {
			err = view.ErrNotReady // not NXDOMAIN: a starting agent does not know which datacenters exist
		}
	}
	if err != nil {
		return nil, err
	}
	if !remote {
		q.note(st)
	}
	s := &q.z.opt.SOA
	domain := zone
	if q.name.Arpa {
		domain = q.z.primary.name // name of the primary master for reverse zones
	}
	return &dns.SOA{
		Hdr:     header(zone, dns.TypeSOA, s.MinTTL),
		Ns:      labelNS + "." + domain,
		Mbox:    "hostmaster." + domain,
		Serial:  uint32(st.Index), // serial numbers wrap around (RFC 1982)
		Refresh: s.Refresh,
		Retry:   s.Retry,
		Expire:  s.Expire,
		Minttl:  s.MinTTL,
	}, nil
}

// apex answers queries for the domain itself.
func (q *query) apex() Reply {
	switch q.qtype {
	case dns.TypeSOA:
		// The alternative domain is an alias for the same zone, so it uses the primary domain's SOA.
		soa, err := q.soa(q.z.primary.name)
		if err != nil {
			return Reply{Rcode: dns.RcodeServerFailure, Err: err}
		}
		ns, glue, err := q.nameservers()
		if err != nil {
			return q.failed(err)
		}
		return Reply{Answer: []dns.RR{soa}, Ns: ns, Extra: glue}
	case dns.TypeNS:
		ns, glue, err := q.nameservers()
		if err != nil {
			return q.failed(err)
		}
		return Reply{Answer: ns, Extra: glue}
	}
	return q.nodata()
}

// servers returns the healthy instances of the service "consul", shuffled.
func (q *query) servers() ([]*catalog.Instance, error) {
	svc, st, err := q.z.src.Service(q.ctx, "", catalog.ServiceConsul)
	if err != nil {
		return nil, err
	}
	q.note(st)
	return q.z.healthy(svc), nil
}

// nameservers returns NS records for some of the servers, and their addresses. Servers whose
// node names are not valid host names are skipped. If none is left, ns.<domain> is the name
// server, as in zone transfers.
func (q *query) nameservers() (ns, glue []dns.RR, err error) {
	servers, err := q.servers()
	if err != nil && !errors.Is(err, view.ErrNoRights) {
		return nil, nil, err
	}
	record := func(target string) dns.RR {
		return &dns.NS{Hdr: header(q.name.Domain, dns.TypeNS, q.z.nodeTTL), Ns: target}
	}
	seen := map[string]bool{}
	for _, i := range servers {
		name := catalog.Fold(i.Node.Name)
		if seen[name] || !catalog.ValidDNSLabel(name) {
			continue
		}
		seen[name] = true
		target := name + "." + labelNode + "." + q.z.opt.Datacenter + "." + q.name.Zone
		ns = append(ns, record(target))
		if e := nodeEndpoint(i.Node, anyFamily, q.z.wan); e.addr.IsValid() {
			glue = append(glue, addrRR(target, e.addr, q.z.nodeTTL))
		}
		if len(ns) == maxNS {
			break
		}
	}
	if len(ns) > 0 || len(servers) == 0 { // ACLs may hide every server; the zone still exists
		return ns, glue, nil
	}
	target := labelNS + "." + q.name.Zone
	for _, i := range servers[:min(len(servers), maxNS)] {
		if e := nodeEndpoint(i.Node, anyFamily, q.z.wan); e.addr.IsValid() {
			glue = append(glue, addrRR(target, e.addr, q.z.nodeTTL))
		}
	}
	return []dns.RR{record(target)}, glue, nil
}

// nameserver answers queries for ns.<domain>, the primary master in the SOA record, with the
// addresses of all servers.
func (q *query) nameserver() Reply {
	fam, ok := familyOf(q.qtype)
	if !ok {
		return q.nodata()
	}
	servers, err := q.servers()
	if err != nil {
		return q.failed(err)
	}
	var r Reply
	seen := newDedup[netip.Addr](len(servers))
	for _, i := range servers {
		if e := nodeEndpoint(i.Node, fam, q.z.wan); e.addr.IsValid() && seen.add(e.addr) {
			r.Answer = append(r.Answer, addrRR(q.name.Owner, e.addr, q.z.nodeTTL))
		}
	}
	if len(r.Answer) == 0 {
		return q.nodata()
	}
	return r
}
