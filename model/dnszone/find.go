package dnszone

import "slices"

// Outcome says how a zone matches a name.
type Outcome uint8

const (
	Missing   Outcome = iota // the name does not exist
	Exact                    // the name exists; it has no sets if only names below it have records
	Wildcard                 // a wildcard answers for the name
	Delegated                // the name is at or below a name with NS records
	Renamed                  // the name is below a name with a DNAME record
)

// Match is the result of looking up a name in a zone, as one datacenter sees it.
type Match struct {
	Outcome Outcome
	Name    string // the owner of the sets; for Missing, the closest name that exists
	Sets    []*Set // the caller must not modify the list
}

// Get returns the set of a type, or nil.
func (m *Match) Get(t Type) *Set {
	for _, s := range m.Sets {
		if s.Type == t {
			return s
		}
	}
	return nil
}

// Find looks up a name within the zone, as a datacenter sees it (RFC 1034, section 4.3.2; RFC 4592; RFC 6672).
func (z *Zone) Find(name, datacenter string) Match {
	path := make([]string, 0, 8) // from the name up to the child of the apex
	for above := range Upwards(name) {
		if len(above) > len(z.Name) {
			path = append(path, above)
		}
	}
	m, _ := z.Exactly(z.Name, datacenter)
	for _, below := range slices.Backward(path) {
		if m.Get(DNAME) != nil {
			m.Outcome = Renamed
			return m
		}
		next, exists := z.Exactly(below, datacenter)
		if !exists {
			if wild, ok := z.Exactly("*."+m.Name, datacenter); ok {
				wild.Outcome = Wildcard
				return wild
			}
			return Match{Outcome: Missing, Name: m.Name}
		}
		if m = next; m.Get(NS) != nil {
			m.Outcome = Delegated
			break
		}
	}
	return m
}

// Exactly is like Find, but ignores wildcards, delegations and DNAME records. It can therefore find glue records.
func (z *Zone) Exactly(name, datacenter string) (m Match, exists bool) {
	m = Match{Outcome: Exact, Name: name}
	n := z.names.get(name)
	if n == nil {
		return m, false
	}
	m.Sets = visible(n.sets, datacenter)
	return m, len(m.Sets) > 0 || n.hasBelow("") || n.hasBelow(datacenter)
}

// visible returns those of a name's record sets that the given datacenter serves. A datacenter-specific set overrides a set for all
// datacenters if their types are equal or conflict.
func visible(sets []*Set, datacenter string) []*Set {
	if !slices.ContainsFunc(sets, func(s *Set) bool { return s.Datacenter != "" }) {
		return sets
	}
	return slices.DeleteFunc(slices.Clone(sets), func(s *Set) bool {
		if s.Datacenter != "" {
			return s.Datacenter != datacenter
		}
		return slices.ContainsFunc(sets, func(own *Set) bool {
			return own.Datacenter != "" && own.Datacenter == datacenter && (own.Type == s.Type || own.Type.Excludes(s.Type))
		})
	})
}
