package authdns

import (
	"net/netip"

	"github.com/miekg/dns"

	"consul.internal/model/catalog"
)

// family is a set of IP address families.
type family uint8

const (
	ipv4 family = 1 << iota
	ipv6
	anyFamily = ipv4 | ipv6
)

// familyOf returns the address families for a query type. It reports false for types other than
// A, AAAA and ANY.
func familyOf(qtype uint16) (f family, ok bool) {
	switch qtype {
	case dns.TypeA:
		return ipv4, true
	case dns.TypeAAAA:
		return ipv6, true
	case dns.TypeANY:
		return anyFamily, true
	}
	return 0, false
}

func (f family) has(a netip.Addr) bool {
	if a.Is4() {
		return f&ipv4 != 0
	}
	return f&ipv6 != 0
}

// endpoint is the address of an instance or node: either an IP address or a fully qualified host
// name. Both are empty if there is no usable address.
type endpoint struct {
	addr netip.Addr
	host string
	own  bool // the address is the service's, not its node's
}

// tagged returns the tagged address of a node or service in the given family, and reports whether there is one. With wan, the
// order is: a WAN address, a WAN host name, a LAN address. IPv6 takes precedence within each step.
func tagged(get func(tag string) string, fam family, wan bool) (endpoint, bool) {
	if wan {
		if a, ok := firstIP(get, fam, catalog.TaggedWANIPv6, catalog.TaggedWANIPv4, catalog.TaggedWAN); ok {
			return endpoint{addr: a}, true
		}
		if e := parseAddress(get(catalog.TaggedWAN), fam); e.host != "" {
			return e, true
		}
	}
	a, ok := firstIP(get, fam, catalog.TaggedLANIPv6, catalog.TaggedLANIPv4)
	return endpoint{addr: a}, ok
}

// firstIP returns the address of the first tag that has an IP address of the given family.
func firstIP(get func(tag string) string, fam family, tags ...string) (netip.Addr, bool) {
	for _, t := range tags {
		if a, ok := parseIP(get(t)); ok && fam.has(a) {
			return a, true
		}
	}
	return netip.Addr{}, false
}

// nodeEndpoint returns a node's address in the given family, preferring its tagged addresses.
func nodeEndpoint(n *catalog.Node, fam family, wan bool) endpoint {
	if len(n.TaggedAddresses) > 0 {
		if e, ok := tagged(n.TaggedAddress, fam, wan); ok {
			return e
		}
	}
	return parseAddress(n.Address, fam)
}

// instanceEndpoint returns the address of an instance: the service's if it has one, else its
// node's. A service address that equals the name in the query is ignored, because it would be
// an alias of itself.
func instanceEndpoint(i *catalog.Instance, fam family, wan bool, qname string) endpoint {
	s := i.Service
	if len(s.TaggedAddresses) > 0 {
		if e, ok := tagged(s.TaggedAddress, fam, wan); ok {
			e.own = true
			return e
		}
	}
	if s.Address != "" {
		e := parseAddress(s.Address, fam)
		if e.host == "" || !catalog.EqualFold(e.host, qname) {
			e.own = true
			return e
		}
	}
	return nodeEndpoint(i.Node, fam, wan)
}

// parseAddress parses an IP address or a host name.
func parseAddress(s string, fam family) endpoint {
	if a, ok := parseIP(s); ok {
		if fam.has(a) {
			return endpoint{addr: a}
		}
		return endpoint{}
	}
	if s == "" {
		return endpoint{}
	}
	return endpoint{host: validName(dns.Fqdn(escape(s)))}
}

// parseIP parses an IP address. It converts IPv4-mapped IPv6 addresses to IPv4.
func parseIP(s string) (netip.Addr, bool) {
	if s == "" || !mayStartIP(s[0]) { // spares most host names the allocation of a parse error
		return netip.Addr{}, false
	}
	a, err := netip.ParseAddr(s)
	if err != nil {
		return netip.Addr{}, false
	}
	return a.Unmap().WithZone(""), true
}

// mayStartIP reports whether c can be the first character of an IP address: a hexadecimal digit or a colon.
func mayStartIP(c byte) bool {
	digit := '0' <= c && c <= '9'
	hexLetter := ('a' <= c && c <= 'f') || ('A' <= c && c <= 'F')
	return digit || hexLetter || c == ':'
}
