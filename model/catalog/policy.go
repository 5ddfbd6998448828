package catalog

import "time"

// Policy says how a service's traffic is divided. It is the service's traffic-policy config entry, merged with the defaults in the
// "*" entry. A zero field disables its feature. A Policy is immutable.
type Policy struct {
	Weighted   bool          `cbor:",omitempty"` // choose address records by instance weight
	Answers    int           `cbor:",omitempty"` // addresses in a reply; see AnswerCount
	Prefer     Nearness      `cbor:",omitempty"` // the locality level that gets traffic first
	Failover   []string      `cbor:",omitempty"` // datacenters, or Nearest
	SpillBelow int           `cbor:",omitempty"` // below this percentage of healthy instances, traffic spills to the next locality level
	MinHealthy int           `cbor:",omitempty"` // like SpillBelow, but a number of instances
	Split      []Leg         `cbor:",omitempty"`
	Sticky     bool          `cbor:",omitempty"`
	Warmup     time.Duration `cbor:",omitempty"`
	LastResort LastResort    `cbor:",omitempty"`
	MaxStale   time.Duration `cbor:",omitempty"`
	Everywhere bool          `cbor:",omitempty"` // the "*" entry's Failover also covers services that this datacenter lacks

	// LastResortBelow is the percentage of healthy instances below which LastResort applies, if no other level can take the traffic.
	LastResortBelow int `cbor:",omitempty"`

	Own             bool `cbor:",omitempty"` // the service has its own traffic-policy entry
	DefaultFailover bool `cbor:",omitempty"` // Failover comes from the "*" entry, so it does not apply to lookups by tag
}

// Leg is one weighted destination of a traffic split.
type Leg struct {
	Weight float64 // relative to the other weights in the split
	To     Target
}

// Nearest is a placeholder in Policy.Failover. It expands to all datacenters that do not appear earlier in the list, nearest first.
const Nearest = "nearest"

// Nearness says which instances a client prefers: those on its node, in its zone or in its region.
type Nearness string

// Values of Policy.Prefer.
const (
	PreferNode   Nearness = "node"
	PreferZone   Nearness = "zone"
	PreferRegion Nearness = "region"
)

// LastResort selects which failing instances are returned if no instance is healthy, or too few for Policy.LastResortBelow.
type LastResort string

// Values of Policy.LastResort.
const (
	ResortUnreachable LastResort = "unreachable" // instances whose only failing check is their agent's liveness check
	ResortCritical    LastResort = "critical"    // instances with any failing check
)

// AnswerCount returns the number of addresses in a reply, or 0 for all.
func (p *Policy) AnswerCount() int {
	if p.Answers == 0 && (p.Weighted || p.Sticky) {
		return 1
	}
	return p.Answers
}
