package edge

import (
	"consul.internal/model/catalog"
)

// Translator substitutes WAN addresses for nodes and services in remote datacenters when
// translate_wan_addrs is set. It modifies only copies, because the originals are shared.
type Translator struct {
	own string // local datacenter; "" disables translation
}

// Translator returns a translator for the current settings.
func (b *Base) Translator() Translator {
	cfg := b.Settings()
	if !cfg.TranslateWANAddrs {
		return Translator{}
	}
	return Translator{cfg.Datacenter}
}

func (t Translator) isRemote(n *catalog.Node) bool {
	return t.own != "" && n != nil && n.Datacenter != "" && n.Datacenter != t.own
}

// wanAddress returns the tagged WAN address, or the fallback if there is none. Like DNS, it
// prefers the IPv6 tag, then the IPv4 tag, then the plain "wan" tag.
func wanAddress(get func(tag string) string, otherwise string) string {
	for _, tag := range []string{catalog.TaggedWANIPv6, catalog.TaggedWANIPv4, catalog.TaggedWAN} {
		if a := get(tag); a != "" {
			return a
		}
	}
	return otherwise
}

// Node translates the address of a node.
func (t Translator) Node(n *catalog.Node) *catalog.Node {
	if !t.isRemote(n) {
		return n
	}
	copied := *n
	copied.Address = wanAddress(n.TaggedAddress, n.Address)
	return &copied
}

// Nodes translates the addresses of nodes.
func (t Translator) Nodes(list []*catalog.Node) []*catalog.Node {
	if t.own == "" {
		return list
	}
	out := make([]*catalog.Node, len(list))
	for i, n := range list {
		out[i] = t.Node(n)
	}
	return out
}

// Service translates the address of a service on a node.
func (t Translator) Service(s *catalog.Service, of *catalog.Node) *catalog.Service {
	if s == nil || !t.isRemote(of) {
		return s
	}
	copied := *s
	copied.Address = wanAddress(s.TaggedAddress, s.Address)
	if p := s.TaggedAddresses[catalog.TaggedWAN].Port; p != 0 {
		copied.Port = p
	}
	return &copied
}

// Instance translates the addresses of an instance. It always returns a copy.
func (t Translator) Instance(i *catalog.Instance) *catalog.Instance {
	copied := *i
	copied.Node, copied.Service = t.Node(i.Node), t.Service(i.Service, i.Node)
	return &copied
}
