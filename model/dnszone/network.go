package dnszone

import (
	"net/netip"
	"strings"

	"github.com/miekg/dns"

	"consul.internal/internal/fault"
)

// RefuseNetwork returns an error if the name for a new zone is a network, such as 10.0.0.0/24.
// The error suggests the network's reverse zone.
func RefuseNetwork(name string) error {
	network, ok := parseNetwork(Display(name))
	if !ok {
		return nil
	}
	label, longest := 4, 124 // in bits
	if network.Addr().Is4() {
		label, longest = 8, 24
	}
	bits := min(max((network.Bits()+label-1)/label*label, label), longest)
	zoneOf := func(a netip.Addr) string {
		whole, _ := dns.ReverseAddr(a.String()) // the address is valid
		return strings.Join(dns.SplitDomainName(whole)[(a.BitLen()-bits)/label:], ".")
	}
	last := network.Addr().AsSlice()
	for bit := network.Bits(); bit < bits; bit++ {
		last[bit/8] |= 0x80 >> (bit % 8)
	}
	end, _ := netip.AddrFromSlice(last)
	zones := "zone " + zoneOf(network.Addr())
	if end != network.Addr() {
		zones = "zones " + zoneOf(network.Addr()) + " to " + zoneOf(end)
	}
	return fault.Newf(fault.Invalid, "%s is a network, not the name of a DNS zone: for its PTR records, create the reverse %s",
		Display(name), zones)
}

// parseNetwork parses a CIDR prefix, including short forms such as 10/8. A bare address stands for its /24 or /64 network.
func parseNetwork(text string) (_ netip.Prefix, ok bool) {
	address, bits, hasBits := strings.Cut(text, "/")
	switch v6 := strings.Contains(address, ":"); {
	case !hasBits && v6:
		bits = "64"
	case !hasBits:
		bits = "24"
	case !v6:
		address += strings.Repeat(".0", max(3-strings.Count(address, "."), 0))
	}
	network, err := netip.ParsePrefix(address + "/" + bits)
	return network.Masked(), err == nil && !network.Addr().Is4In6()
}
