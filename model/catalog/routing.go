package catalog

// Routing is what Consul's config entries say about the mesh's connections to a service. DNS ignores it.
type Routing struct {
	Split   []Leg   `cbor:",omitempty"` // from the service-splitter; no leg has the weight 0 or a datacenter
	Nearby  bool    `cbor:",omitempty"` // from PrioritizeByLocality; it means PreferZone
	Balance Balance `cbor:",omitempty"` // from the service-resolver's LoadBalancer
}

// Balance says which of several equally suitable instances gets a connection.
type Balance uint8

// Values of Balance.
const (
	RoundRobin Balance = iota
	LeastConnections
	SourceHash
)

func (b Balance) String() string {
	switch b {
	case LeastConnections:
		return "least connections"
	case SourceHash:
		return "hash of the source"
	}
	return "round robin"
}
