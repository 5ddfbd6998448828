package arrival

import (
	"slices"

	"consul.internal/model/catalog"
)

// Moves says which names a drain leaves with healthy instances only in other datacenters. The leader finds that out for all agents.
type Moves struct {
	Names       []Name   `cbor:",omitempty"` // at most MaxServices
	Datacenters []string `cbor:",omitempty"` // the nearest one for each name
}

// Covers reports whether an agent that has fetched m has also fetched o.
func (m Moves) Covers(o Moves) bool {
	return includes(m.Datacenters, o.Datacenters) && (len(m.Names) == MaxServices || includes(m.Names, o.Names))
}

func includes[T comparable](all, some []T) bool {
	return !slices.ContainsFunc(some, func(v T) bool { return !slices.Contains(all, v) })
}

// Name is one way to ask for a service.
type Name struct {
	Service string
	Mesh    bool `cbor:",omitempty"` // the name asks for the mesh endpoints
	Narrowing
}

// Narrowing selects some instances of a service. The zero value selects all. The fields are folded.
type Narrowing struct {
	Tag      string `cbor:",omitempty"`
	PortName string `cbor:",omitempty"`
	Port     int    `cbor:",omitempty"` // as in the name of an SVCB record
}

// Excludes reports whether an instance lacks the tag or the port.
func (n Narrowing) Excludes(i *catalog.Instance) bool {
	lacksPort := (n.PortName != "" && i.Service.Ports.Named(n.PortName).Port == 0) || (n.Port != 0 && i.Service.Port != n.Port)
	return lacksPort || (n.Tag != "" && !i.HasTag(n.Tag))
}

// NarrowingsOf returns those with which a DNS name can select an instance.
func NarrowingsOf(i *catalog.Instance) (all []Narrowing) {
	for _, tag := range slices.Concat([]string{""}, i.Service.Tags) {
		if tag != "" && !catalog.Resolvable(tag) {
			continue
		}
		all = append(all, Narrowing{Tag: catalog.Fold(tag)}, Narrowing{Tag: catalog.Fold(tag), Port: i.Service.Port})
		for _, port := range i.Service.Ports {
			all = append(all, Narrowing{Tag: catalog.Fold(tag), PortName: catalog.Fold(port.Name)})
		}
	}
	return all
}
