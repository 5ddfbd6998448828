package arrival

import "slices"

const (
	// maxKept limits Findings.Kept.
	maxKept = 20
	// maxText exceeds the length of each name that DNS can be asked for.
	maxText = 300
)

// Findings is what the agents of one datacenter know about a Change, and its leader cannot know.
type Findings struct {
	// Leading has folded names of services that lead to the change in this datacenter, and that Change.Services lacks. It is cut after
	// MaxServices+1 names.
	Leading []string `cbor:",omitempty"`
	// Kept has the first names that still give out a drained instance in this datacenter.
	Kept []Kept `cbor:",omitempty"`
	// Partial is set if there may be further such names.
	Partial bool `cbor:",omitempty"`
	// OnlyPassing is set if an agent has only_passing.
	OnlyPassing bool `cbor:",omitempty"`
}

// Kept is a name that has only drained instances.
type Kept struct {
	Name    string // empty for a prepared query without a name, whose ID is a secret
	Service string // the drained one
	// A token sees Name only if it may read Service, and the field below that is set.
	Asked, Query, Zone string `cbor:",omitempty"`
	// OnlyPassing is set if the name has other instances, but only with a warning.
	OnlyPassing bool `cbor:",omitempty"`
}

// Merge adds o within the limits. It trusts no size in o, which may come from a branch.
func (f *Findings) Merge(o Findings) {
	f.Partial, f.OnlyPassing = f.Partial || o.Partial, f.OnlyPassing || o.OnlyPassing
	for _, service := range o.Leading {
		if len(f.Leading) <= MaxServices && len(service) <= maxText && !slices.Contains(f.Leading, service) {
			f.Leading = append(f.Leading, service)
		}
	}
	for _, k := range o.Kept {
		switch {
		case slices.Contains(f.Kept, k):
		case len(f.Kept) == maxKept, max(len(k.Name), len(k.Service), len(k.Asked), len(k.Query), len(k.Zone)) > maxText:
			f.Partial = true
		default:
			f.Kept = append(f.Kept, k)
		}
	}
}

// With returns c with further services that lead to a selected instance.
func (c Change) With(services []string) Change {
	if c.AllServices || len(services) == 0 {
		return c
	}
	c.Services = slices.Compact(slices.Sorted(slices.Values(slices.Concat(c.Services, services))))
	if len(c.Services) > MaxServices {
		c.Services, c.AllServices = nil, true
	}
	return c
}
