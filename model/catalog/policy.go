package catalog

import "time"

// Policy says how the traffic of a service is divided. It is the service's traffic-policy entry, merged with the
// defaults of the entry "*". A zero field is turned off. It is immutable.
type Policy struct {
	Weighted   bool          `cbor:",omitempty"` // address records follow the instances' weights
	Answers    int           `cbor:",omitempty"` // addresses in a reply; see AnswerCount
	Prefer     Nearness      `cbor:",omitempty"` // the first level
	Failover   []string      `cbor:",omitempty"` // datacenters, or Nearest
	SpillBelow int           `cbor:",omitempty"` // percent of healthy instances below which a level passes a share on
	MinHealthy int           `cbor:",omitempty"` // the same as a number of instances
	Split      []Leg         `cbor:",omitempty"`
	Sticky     bool          `cbor:",omitempty"`
	Warmup     time.Duration `cbor:",omitempty"`
	LastResort LastResort    `cbor:",omitempty"`
	MaxStale   time.Duration `cbor:",omitempty"`
	Everywhere bool          `cbor:",omitempty"` // the Failover of "*" also answers the services that the datacenter lacks

	Own             bool `cbor:",omitempty"` // the service has an entry of its own
	DefaultFailover bool `cbor:",omitempty"` // Failover is that of "*", which skips names with a tag
}

// Leg is one part of a split.
type Leg struct {
	Weight float64 // relative to those of the other legs
	To     Target
}

// Nearest in Policy.Failover is replaced by all datacenters that the list does not name before it, the nearest first.
const Nearest = "nearest"

// Nearness names the instances that a client prefers.
type Nearness string

// Values of Policy.Prefer.
const (
	PreferNode   Nearness = "node"
	PreferZone   Nearness = "zone"
	PreferRegion Nearness = "region"
)

// LastResort names the failing instances that are answered if no instance is healthy.
type LastResort string

// Values of Policy.LastResort.
const (
	ResortUnreachable LastResort = "unreachable" // only the liveness check of the instance's agent fails
	ResortCritical    LastResort = "critical"    // any check fails
)

// AnswerCount returns the number of addresses in a reply, or 0 for all.
func (p *Policy) AnswerCount() int {
	if p.Answers == 0 && (p.Weighted || p.Sticky) {
		return 1
	}
	return p.Answers
}
