package extcheck

import (
	"fmt"
	"net/netip"
	"slices"
)

// Guard decides where a checker may connect.
type Guard struct {
	Allow []netip.Prefix // an empty list allows nothing
	// IsAgent reports whether an agent listens at the given address. It is called only for non-default ports, and may be nil.
	IsAgent func(netip.AddrPort) bool
}

// Judge returns an error if a checker must not connect to an address. It is called for each connection, after name resolution.
func (g Guard) Judge(to netip.AddrPort) error {
	addr := to.Addr().Unmap().WithZone("")
	if kind := AlwaysRefused(addr); kind != "" {
		return fmt.Errorf("%s is %s, to which checkers never connect", addr, kind)
	}
	if !slices.ContainsFunc(g.Allow, func(p netip.Prefix) bool { return p.Contains(addr) }) {
		return fmt.Errorf("%s is not in external_checks.allow", addr)
	}
	to = netip.AddrPortFrom(addr, to.Port())
	if IsDefaultPort(to.Port()) || (g.IsAgent != nil && g.IsAgent(to)) {
		return fmt.Errorf("%s is a port of the agents, to which checkers never connect", to)
	}
	return nil
}

// IsDefaultPort reports whether agents use a port by default. These ports are refused at every address, because a checker does not
// know all addresses of all agents.
func IsDefaultPort(port uint16) bool {
	return (port >= 8300 && port <= 8302) || (port >= 8500 && port <= 8503) || port == 8600
}

// AlwaysRefused returns a description, such as "a loopback address", if addr is refused regardless of Guard.Allow. Otherwise it
// returns "".
func AlwaysRefused(addr netip.Addr) string {
	addr = embedded(addr)
	first := addr.As16()[12]
	switch {
	case !addr.IsValid(), addr.IsUnspecified(), addr.Is4() && first == 0:
		return "an unspecified address"
	case addr.IsLoopback():
		return "a loopback address"
	case addr.IsLinkLocalUnicast():
		return "a link-local address"
	case addr.IsMulticast():
		return "a multicast address"
	case addr.Is4() && first >= 240:
		return "a virtual or reserved address"
	case addr == netip.MustParseAddr("fd00:ec2::254"), addr == netip.MustParseAddr("fd20:ce::254"),
		addr == netip.MustParseAddr("100.100.100.200"):
		return "the address of a cloud's metadata service"
	}
	return ""
}

// embedded returns the IPv4 address inside a NAT64 address (RFC 6052), or else addr.
func embedded(addr netip.Addr) netip.Addr {
	if b := addr.As16(); [12]byte(b[:12]) == [12]byte{0, 0x64, 0xff, 0x9b} {
		return netip.AddrFrom4([4]byte(b[12:]))
	}
	return addr
}
