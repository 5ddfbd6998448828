package catalog

// TaggedAddress returns the node's address for tag, or "". If a "wan" address is set, it ignores a wan_ipv4 or wan_ipv6 address
// that only repeats the LAN address.
func (n *Node) TaggedAddress(tag string) string {
	a := n.TaggedAddresses[tag]
	if yields(tag, a, n.Address) && n.TaggedAddresses[TaggedWAN] != "" {
		return ""
	}
	return a
}

// TaggedAddress returns the service's address for tag, or "". If a "wan" address is set, it ignores a wan_ipv4 or wan_ipv6 address
// that only repeats the LAN address.
func (s *Service) TaggedAddress(tag string) string {
	a := s.TaggedAddresses[tag].Address
	if yields(tag, a, s.Address) && s.TaggedAddresses[TaggedWAN].Address != "" {
		return ""
	}
	return a
}

// yields reports whether the tagged address should be ignored in favor of the "wan" address. That is the case if wan_ipv4 or
// wan_ipv6 only repeats the LAN address. Agents fill in that default, and it must not hide a WAN address that the user has set.
func yields(tag, tagged, lan string) bool {
	return (tag == TaggedWANIPv4 || tag == TaggedWANIPv6) && tagged == lan
}
