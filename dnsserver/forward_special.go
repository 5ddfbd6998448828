package dnsserver

import (
	"context"
	"net"

	"github.com/miekg/dns"

	"consul.internal/dnsserver/authdns"
	"consul.internal/internal/deadline"
	"consul.internal/model/catalog"
)

// This file answers the special-use names that a resolver must not send out (RFC 6761, sections 6.3 and 6.4, and RFC 7686).

// specialTTL is the TTL of these answers in seconds. It is short, because the operator may create a zone for the names.
const specialTTL = 60

// special returns the answer for a special-use name. It reports false for other names, and for a name that a DNS zone covers.
func (x *resolution) special(ctx context.Context, name authdns.Name, qtype uint16, local *authdns.Reply) (authdns.Reply, bool) {
	if name.Arpa && local.Via.Zone == "" {
		return x.private(ctx, name, qtype, *local)
	}
	owner := name.Owner
	last, _ := dns.PrevLabel(owner, 1)
	top := catalog.Fold(owner[last:])
	if top != "localhost." && top != "invalid." && top != "onion." {
		return authdns.Reply{}, false
	}
	if _, _, covered := x.live.zone.ZoneOf(ctx, owner); covered {
		return authdns.Reply{}, false
	}
	var a authdns.Reply
	if top != "localhost." {
		a.Rcode = dns.RcodeNameError
	}
	if a.Rcode == dns.RcodeSuccess && (qtype == dns.TypeA || qtype == dns.TypeANY) {
		a.Answer = append(a.Answer, &dns.A{Hdr: specialHeader(owner, dns.TypeA), A: net.IPv4(127, 0, 0, 1)})
	}
	if a.Rcode == dns.RcodeSuccess && (qtype == dns.TypeAAAA || qtype == dns.TypeANY) {
		a.Answer = append(a.Answer, &dns.AAAA{Hdr: specialHeader(owner, dns.TypeAAAA), AAAA: net.IPv6loopback})
	}
	if len(a.Answer) == 0 {
		a.Ns = specialSOA(top)
	}
	return a, true
}

// private returns the answer for a name that dns_config.keep_private_names keeps from the recursors. It reports false for other names.
// own is the local reply, which would have sent the query on.
func (x *resolution) private(ctx context.Context, name authdns.Name, qtype uint16, own authdns.Reply) (authdns.Reply, bool) {
	limited := deadline.After(ctx, x.live.cfg.Limits.RemoteTimeout)
	defer limited.Cancel()
	apex := x.live.zone.PrivateZone(limited, name.Owner, qtype)
	if apex == "" {
		return authdns.Reply{}, false
	}
	exists := false
	if own.Shared {
		own, exists = x.live.zone.AnswerLocalOnly(limited, name, qtype)
	}
	if exists || own.Err != nil { // not knowing is SERVFAIL (R1)
		return own, true
	}
	a := authdns.Reply{Ns: specialSOA(apex), Stale: own.Stale}
	atApex := catalog.EqualFold(name.Owner, apex)
	switch {
	case atApex && qtype == dns.TypeSOA:
		a.Answer, a.Ns = a.Ns, nil
	case atApex && qtype == dns.TypeNS:
		a.Answer, a.Ns = []dns.RR{&dns.NS{Hdr: specialHeader(apex, dns.TypeNS), Ns: apex}}, nil
	case !atApex && name.Kind != authdns.Empty && !x.live.zone.Encloses(limited, name.Owner):
		a.Rcode = dns.RcodeNameError
	}
	return a, true
}

// isPrivate reports whether dns_config.keep_private_names keeps a query from the recursors.
func (x *resolution) isPrivate(name string, qtype uint16) bool {
	if !x.live.cfg.KeepPrivateNames {
		return false
	}
	ctx := deadline.After(x.s.ctx, x.live.cfg.Limits.RemoteTimeout)
	defer ctx.Cancel()
	return x.live.zone.PrivateZone(ctx, name, qtype) != ""
}

func specialHeader(name string, rrtype uint16) dns.RR_Header {
	return dns.RR_Header{Name: name, Rrtype: rrtype, Class: dns.ClassINET, Ttl: specialTTL}
}

// specialSOA returns the SOA record of RFC 6303, section 3.
func specialSOA(apex string) []dns.RR {
	return []dns.RR{&dns.SOA{
		Hdr: specialHeader(apex, dns.TypeSOA), Ns: apex, Mbox: "nobody.invalid.",
		Serial: 1, Refresh: 3600, Retry: 1200, Expire: 604800, Minttl: specialTTL,
	}}
}
