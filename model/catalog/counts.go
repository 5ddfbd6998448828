package catalog

import (
	"maps"
	"slices"
)

// Counts summarises the size of a catalog.
type Counts struct {
	Nodes     int
	Services  int // distinct service names
	Instances int
	Native    int            // instances with Connect.Native
	Servers   int            // instances of the service "consul"
	Kinds     map[string]int // instances per non-empty Kind; must not be modified
}

// Add adjusts the counts for n instances of s. A negative n removes instances.
func (c *Counts) Add(s *Service, n int) {
	c.Instances += n
	if s.Connect.Native {
		c.Native += n
	}
	switch {
	case s.Kind != "":
		kinds := maps.Clone(c.Kinds)
		if kinds == nil {
			kinds = map[string]int{}
		}
		if kinds[s.Kind] += n; kinds[s.Kind] == 0 {
			delete(kinds, s.Kind)
		}
		c.Kinds = kinds
	case s.Name == ServiceConsul:
		c.Servers += n
	}
}

// Tally counts nodes, instances or checks by status.
type Tally struct {
	Name                              string `json:",omitempty"`
	Total, Passing, Warning, Critical int
}

// Add counts one node, instance or check under its worst status.
func (t *Tally) Add(worst Status) {
	t.Total++
	switch worst {
	case Passing:
		t.Passing++
	case Warning:
		t.Warning++
	default:
		t.Critical++
	}
}

// Overview summarises catalog health: nodes, instances per service, and checks per name.
type Overview struct{ Nodes, Services, Checks []*Tally }

// Tallies returns the tallies sorted by name.
func Tallies(of map[string]*Tally) []*Tally {
	out := make([]*Tally, 0, len(of))
	for _, name := range slices.Sorted(maps.Keys(of)) {
		out = append(out, of[name])
	}
	return out
}
