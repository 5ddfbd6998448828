package dnsserver

import (
	"context"
	"net"

	"github.com/miekg/dns"

	"consul.internal/dnsserver/authdns"
	"consul.internal/model/catalog"
)

// This file answers the special-use names that a resolver must not send out (RFC 6761, sections 6.3 and 6.4, and RFC 7686).

// specialTTL is the TTL of these answers in seconds. It is short, because the operator may create a zone for the names.
const specialTTL = 60

// special returns the answer for a special-use name. It reports false for other names, and for a name that a DNS zone covers.
func (x *resolution) special(ctx context.Context, owner string, qtype uint16) (authdns.Reply, bool) {
	last, _ := dns.PrevLabel(owner, 1)
	top := catalog.Fold(owner[last:])
	if top != "localhost." && top != "invalid." && top != "onion." {
		return authdns.Reply{}, false
	}
	if _, _, covered := x.live.zone.ZoneOf(ctx, owner); covered {
		return authdns.Reply{}, false
	}
	header := func(name string, rrtype uint16) dns.RR_Header {
		return dns.RR_Header{Name: name, Rrtype: rrtype, Class: dns.ClassINET, Ttl: specialTTL}
	}
	var a authdns.Reply
	if top != "localhost." {
		a.Rcode = dns.RcodeNameError
	}
	if a.Rcode == dns.RcodeSuccess && (qtype == dns.TypeA || qtype == dns.TypeANY) {
		a.Answer = append(a.Answer, &dns.A{Hdr: header(owner, dns.TypeA), A: net.IPv4(127, 0, 0, 1)})
	}
	if a.Rcode == dns.RcodeSuccess && (qtype == dns.TypeAAAA || qtype == dns.TypeANY) {
		a.Answer = append(a.Answer, &dns.AAAA{Hdr: header(owner, dns.TypeAAAA), AAAA: net.IPv6loopback})
	}
	if len(a.Answer) == 0 { // the SOA record is that of RFC 6303, section 3
		a.Ns = []dns.RR{&dns.SOA{
			Hdr: header(top, dns.TypeSOA), Ns: top, Mbox: "nobody.invalid.",
			Serial: 1, Refresh: 3600, Retry: 1200, Expire: 604800, Minttl: specialTTL,
		}}
	}
	return a, true
}
