package catalog

// Resolver has the parts of a service-resolver config entry that select the instances for a
// service name.
type Resolver struct {
	Service       string // name of the service
	DefaultSubset string // "" means all instances
	Subsets       map[string]Subset
	Redirect      *Target             // use the instances of this target instead
	Failover      map[string][]Target // by subset, or "*" for all others: targets to try in turn if there is no healthy instance
	Mesh          *Mesh               `cbor:",omitempty" json:",omitempty"` // only for Derived names
}

// Subset selects some of a service's instances.
type Subset struct {
	Filter      string // filter expression for an Instance; "" matches all
	OnlyPassing bool
}

// Target is the target of a redirect or failover.
type Target struct {
	Service    string // "" means the same service
	Subset     string // "" means the target's default subset
	Datacenter string // "" means the same datacenter
}
