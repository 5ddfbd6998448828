package catalog

// TaggedAddress returns the node's address with a tag, or "" if it has none; see yields.
func (n *Node) TaggedAddress(tag string) string {
	a := n.TaggedAddresses[tag]
	if yields(tag, a, n.Address) && n.TaggedAddresses[TaggedWAN] != "" {
		return ""
	}
	return a
}

// TaggedAddress returns the service's address with a tag, or "" if it has none; see yields.
func (s *Service) TaggedAddress(tag string) string {
	a := s.TaggedAddresses[tag].Address
	if yields(tag, a, s.Address) && s.TaggedAddresses[TaggedWAN].Address != "" {
		return ""
	}
	return a
}

// yields reports whether a tagged address gives way to the tag "wan". Agents fill in wan_ipv4 and wan_ipv6
// with the LAN address, which must not hide a WAN address that the user has set.
func yields(tag, tagged, lan string) bool {
	return (tag == TaggedWANIPv4 || tag == TaggedWANIPv6) && tagged == lan
}
