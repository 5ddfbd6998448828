package catalog

// Routing holds the settings from Consul's config entries that affect only mesh connections to a service. DNS ignores them.
type Routing struct {
	Split   []Leg   `cbor:",omitempty"` // from the service-splitter; weights are non-zero, and no target names a datacenter
	Nearby  bool    `cbor:",omitempty"` // from PrioritizeByLocality; it means PreferZone
	Balance Balance `cbor:",omitempty"` // from the service-resolver's LoadBalancer
}

// Balance says which of several equally suitable instances gets a connection.
type Balance uint8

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
