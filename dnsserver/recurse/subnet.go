package recurse

import (
	"net/netip"

	"github.com/miekg/dns"
)

// This file decides how much of a client's subnet (RFC 7871) an upstream gets, and which clients share its answer.

const (
	// The recursors get at most this many bits of an address (RFC 7871, section 11.1).
	mostBitsIPv4 = 24
	mostBitsIPv6 = 56

	familyIPv4 = 1
	familyIPv6 = 2
)

// prefixOf returns the network in a client subnet option. It is not valid if s is nil.
func prefixOf(s *dns.EDNS0_SUBNET) netip.Prefix {
	if s == nil {
		return netip.Prefix{}
	}
	addr, _ := netip.AddrFromSlice(s.Address.To16())
	if s.Family != familyIPv6 {
		addr = addr.Unmap()
	}
	return netip.PrefixFrom(addr, int(s.SourceNetmask)).Masked()
}

// optionOf returns the client subnet option for a network.
func optionOf(p netip.Prefix) *dns.EDNS0_SUBNET {
	s := &dns.EDNS0_SUBNET{Code: dns.EDNS0SUBNET, Family: familyIPv6, SourceNetmask: uint8(p.Bits()), Address: p.Addr().AsSlice()}
	if p.Addr().Is4() {
		s.Family = familyIPv4
	}
	return s
}

// forRecursors returns the part of a client's subnet that is sent to the recursors.
// For a private network it returns no subnet, so that the recursors use the agent's address (RFC 7871, section 11.3).
// A prefix length of 0, which asks them not to use any address, is preserved (section 7.5).
func forRecursors(p netip.Prefix) netip.Prefix {
	if p.Bits() <= 0 {
		return p
	}
	const mappedBits = 96
	if p.Addr().Is4In6() && p.Bits() >= mappedBits {
		p = netip.PrefixFrom(p.Addr().Unmap(), p.Bits()-mappedBits)
	}
	a := p.Addr()
	carrierNAT := a.Is4() && a.As4()[0] == 100 && a.As4()[1]&0xC0 == 64 // RFC 6598
	if a.IsPrivate() || carrierNAT || !a.IsGlobalUnicast() {
		return netip.Prefix{}
	}
	most := mostBitsIPv6
	if a.Is4() {
		most = mostBitsIPv4
	}
	return netip.PrefixFrom(a, min(p.Bits(), most)).Masked()
}

// conceal reduces q.Subnet to the part that is sent to q's servers.
// The servers of a zone belong to the operator, so they receive the whole subnet.
func (q *Query) conceal() {
	own := prefixOf(q.Subnet)
	switch sent := forRecursors(own); {
	case q.Route.Zone != "" || sent == own:
	case sent.IsValid():
		q.Subnet = optionOf(sent)
	default:
		q.Subnet = nil
	}
}

// SubnetOf returns the client subnet option of an OPT record, or nil. opt may be nil.
func SubnetOf(opt *dns.OPT) *dns.EDNS0_SUBNET {
	if opt == nil {
		return nil
	}
	for _, o := range opt.Option {
		if s, ok := o.(*dns.EDNS0_SUBNET); ok {
			return s
		}
	}
	return nil
}

// isForOtherSubnet reports whether m is tailored to a network other than that of the query ask (RFC 7871, section 11.2).
func isForOtherSubnet(m, ask *dns.Msg) bool {
	got, want := prefixOf(SubnetOf(m.IsEdns0())), prefixOf(SubnetOf(ask.IsEdns0()))
	return want.Bits() > 0 && got.IsValid() && got != want
}

// suitsAll reports whether the reply m to q is valid for all networks, because its scope is 0 or missing (RFC 7871, sections 7.3
// and 7.3.1). The reply to a query without an address may be tailored to the agent's address.
func suitsAll(m *dns.Msg, q *Query) bool {
	got := SubnetOf(m.IsEdns0())
	return q.Subnet != nil && q.Subnet.SourceNetmask > 0 && (got == nil || got.SourceScope == 0)
}

// echoSubnet replaces the subnet that was sent upstream with the client's own subnet in the answer.
// If the client sent more bits than the upstream saw, the scope is capped at the number that the upstream saw.
func (a *Answer) echoSubnet(own *dns.EDNS0_SUBNET) {
	got := SubnetOf(a.OPT)
	if got == nil || own == nil || (got.Family == own.Family && prefixOf(got) == prefixOf(own)) {
		return
	}
	scope := min(got.SourceScope, got.SourceNetmask)
	if scope > 0 && got.Family != own.Family { // the client's address is IPv4-mapped
		scope = own.SourceNetmask
	}
	*got = *own
	got.SourceScope = scope
}
