package catalog

import "net/netip"

// HostNames returns the node's addresses that are not IP addresses.
func (n *Node) HostNames() []string {
	names := appendHostName(nil, n.Address)
	for _, address := range n.TaggedAddresses {
		names = appendHostName(names, address)
	}
	return names
}

// HostNames returns the service's own addresses that are not IP addresses.
func (s *Service) HostNames() []string {
	names := appendHostName(nil, s.Address)
	for _, tagged := range s.TaggedAddresses {
		names = appendHostName(names, tagged.Address)
	}
	return names
}

// HostNames returns the host names of the instance's service and of its node.
func (i *Instance) HostNames() []string { return append(i.Service.HostNames(), i.Node.HostNames()...) }

func appendHostName(names []string, address string) []string {
	if address == "" {
		return names
	}
	if _, err := netip.ParseAddr(address); err == nil {
		return names
	}
	return append(names, address)
}
