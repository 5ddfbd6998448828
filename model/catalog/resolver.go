package catalog

import "time"

// Limits of one lookup of a service.
const (
	MaxRedirects = 7  // length of a redirect chain
	MaxNesting   = 4  // depth of nested splits
	MaxParts     = 64 // once a split has this many parts, nested splits are not expanded
)

// Resolver holds the rules that determine which instances a service name resolves to: the relevant part of the service-resolver
// config entry, the traffic policy and the drains. Servers push it together with the instances, so an agent never has instances
// without their rules.
type Resolver struct {
	Service       string // name of the service
	DefaultSubset string // "" means all instances
	Subsets       map[string]Subset
	Redirect      *Target             // use the instances of this target instead
	Failover      map[string][]Target // targets to try in order if no instance is healthy, by subset ("*" is the default)

	Policy *Policy  `json:",omitempty" cbor:",omitempty"`
	Drains []*Drain `json:",omitempty" cbor:",omitempty"` // drains that may cover an instance; can include expired drains
	// Kept is true if the service lost all its instances while it was drained. Its name then stays resolvable until all Drains have
	// ended.
	Kept bool `json:",omitempty" cbor:",omitempty"`
}

// Ended reports whether the service's name has expired: it was kept only for its drains (see Kept), and they have all ended by now.
func (r *Resolver) Ended(now time.Time) bool { return r.Kept && len(ActiveDrains(r.Drains, now)) == 0 }

// Subset selects some of a service's instances.
type Subset struct {
	Filter      string // filter expression for an Instance; "" matches all
	OnlyPassing bool
}

// Target is the destination of a redirect or failover.
type Target struct {
	Service    string // "" means the same service
	Subset     string // "" means the target's default subset
	Datacenter string // "" means the same datacenter
}

// Targets returns the destinations of the redirect, the resolver's failover and the split. r may be nil.
func (r *Resolver) Targets() (all []Target) {
	if r == nil {
		return nil
	}
	if r.Redirect != nil {
		all = append(all, *r.Redirect)
	}
	for _, targets := range r.Failover {
		all = append(all, targets...)
	}
	if r.Policy != nil {
		for _, leg := range r.Policy.Split {
			all = append(all, leg.To)
		}
	}
	return all
}
