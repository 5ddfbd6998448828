package catalog

// VersionMetaKey is the key under which an agent puts its version into the metadata of its node.
const VersionMetaKey = "consul-version"

// Node is a machine, or an external host that was registered like one.
type Node struct {
	ID              string            `json:"ID"`
	Name            string            `json:"Node"`
	Address         string            `json:"Address"`
	Datacenter      string            `json:"Datacenter"`
	TaggedAddresses map[string]string `json:"TaggedAddresses"`
	Meta            map[string]string `json:"Meta"`
	Locality        *Locality         `json:"Locality,omitempty" level:"2"`
	CreateIndex     uint64            `json:"CreateIndex"`
	ModifyIndex     uint64            `json:"ModifyIndex"`
}

// SameContent reports whether two nodes are equal except for their indexes.
func (n *Node) SameContent(o *Node) bool {
	return n.ID == o.ID && n.Name == o.Name && n.Address == o.Address && n.Datacenter == o.Datacenter &&
		sameMap(n.TaggedAddresses, o.TaggedAddresses) && sameMap(n.Meta, o.Meta) && n.Locality.same(o.Locality)
}

// Special keys of Node.TaggedAddresses and Service.TaggedAddresses.
const (
	TaggedLAN     = "lan"
	TaggedLANIPv4 = "lan_ipv4"
	TaggedLANIPv6 = "lan_ipv6"
	TaggedWAN     = "wan"
	TaggedWANIPv4 = "wan_ipv4"
	TaggedWANIPv6 = "wan_ipv6"
)
