package dnszone

import (
	"slices"
	"strings"

	"consul.internal/model/clientnet"
)

// List names the zones that exist. An agent uses it to decide whether a query belongs to a zone or goes to the recursors. A List is
// immutable.
type List struct {
	Zones []ListEntry // the zones that are not forwarded, sorted by name
	// Forwarded is sorted by name.
	Forwarded []ListEntry `cbor:",omitempty"`
	// Clients holds the networks of the client-networks config entry.
	// They are sent with the zones, because an agent needs both before it can tell where to look up a name.
	Clients []clientnet.Network `cbor:",omitempty"`
	unknown bool
}

// ClientNetworks returns l.Clients. The list may be nil.
func (l *List) ClientNetworks() []clientnet.Network {
	if l == nil {
		return nil
	}
	return l.Clients
}

// UnknownList returns the placeholder that a server uses while it is still loading its data. It means that any name may be in a
// zone.
func UnknownList() *List { return &List{unknown: true} }

// Unknown reports whether l is an UnknownList. The list may be nil.
func (l *List) Unknown() bool { return l != nil && l.unknown }

// ListEntry is a zone's entry in a List: what an agent knows before it fetches the zone.
type ListEntry struct {
	Name        string
	FallThrough bool     `cbor:",omitempty"`
	Large       bool     `cbor:",omitempty"` // client agents fetch the zone only at the first query for it
	Forward     *Forward `cbor:",omitempty"` // set for a forwarded zone
}

// smallZone is the number of records up to which a zone is not Large.
const smallZone = 2000

// Listed returns the zone's entry in a List.
func (z *Zone) Listed() ListEntry {
	l := ListEntry{Name: z.Name, FallThrough: z.Settings.FallThrough, Large: z.records > smallZone}
	if z.Settings.Type() == Forwarded {
		l.Forward = new(z.Settings.Forward)
	}
	return l
}

// ListOf returns the List of zones, or nil if zones is empty.
func ListOf(zones []*Zone) *List {
	listed := make([]ListEntry, len(zones))
	for i, z := range zones {
		listed[i] = z.Listed()
	}
	return NewList(listed)
}

// NewList returns a List with the given entries, or nil if there are none. It sorts its argument.
func NewList(zones []ListEntry) *List {
	if len(zones) == 0 {
		return nil
	}
	slices.SortFunc(zones, func(a, b ListEntry) int { return strings.Compare(a.Name, b.Name) })
	l := new(List)
	for _, z := range zones {
		if z.Forward != nil {
			l.Forwarded = append(l.Forwarded, z)
		} else {
			l.Zones = append(l.Zones, z)
		}
	}
	return l
}

// Closest returns the most specific zone that contains name. The list may be nil.
func (l *List) Closest(name string) (ListEntry, bool) {
	if l == nil {
		return ListEntry{}, false
	}
	return closest(name, l.Zones, l.Forwarded)
}

// ClosestForwarded is like Closest, but considers only forwarded zones.
func (l *List) ClosestForwarded(name string) (ListEntry, bool) {
	if l == nil {
		return ListEntry{}, false
	}
	return closest(name, l.Forwarded)
}

func closest(name string, sorted ...[]ListEntry) (ListEntry, bool) {
	byName := func(z ListEntry, name string) int { return strings.Compare(z.Name, name) }
	for above := range Upwards(name) {
		for _, zones := range sorted {
			if i, ok := slices.BinarySearchFunc(zones, above, byName); ok {
				return zones[i], true
			}
		}
	}
	return ListEntry{}, false
}

// HasBelow reports whether a zone lies below a name. The list may be nil.
func (l *List) HasBelow(name string) bool {
	below := func(z ListEntry) bool { return len(z.Name) > len(name) && Within(z.Name, name) }
	return l != nil && (slices.ContainsFunc(l.Zones, below) || slices.ContainsFunc(l.Forwarded, below))
}
