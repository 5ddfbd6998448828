package dnszone

import (
	"slices"

	"consul.internal/internal/fault"
)

// Verb says what a Change does.
type Verb string

// The verbs.
const (
	VerbSet    Verb = "set"    // replaces the records of a name and type
	VerbAdd    Verb = "add"    // adds records to them
	VerbDelete Verb = "delete" // deletes the given records; without data all of the type, and without a type all of the name
)

// Change is one step of a write, as a user asks for it.
type Change struct {
	Verb Verb
	Set  Set
	// KeepTTL says that the user has given no TTL. The set keeps its own, or gets DefaultTTL if it is new.
	KeepTTL bool `cbor:",omitempty"`
	// CAS is the ModifyIndex that the set must have before the write. 0 means that it must not exist.
	CAS *uint64 `cbor:",omitempty"`
}

// Do makes a change. If the check of its CAS fails, the error is a fault.Conflict.
func (e *Editor) Do(c *Change) error {
	s := c.Set
	s.Generated, s.ModifyIndex = false, 0
	var index uint64
	if old := e.base.Get(s.Key()); old != nil {
		index = old.ModifyIndex
	}
	switch {
	case !Within(s.Name, e.name):
		return Refuse(&s, "the name is outside the DNS zone %s", Display(e.name))
	case c.CAS != nil && *c.CAS != index:
		return fault.Newf(fault.Conflict, "%s has the index %d instead of %d: read it again", s.Key(), index, *c.CAS)
	case c.Verb != VerbDelete && len(s.Data) == 0:
		return Refuse(&s, "the data is missing")
	}
	if old := e.Get(s.Key()); c.KeepTTL && old != nil {
		s.TTL = old.TTL
	} else if c.KeepTTL {
		s.TTL = DefaultTTL
	}
	switch {
	case c.Verb == VerbSet:
		e.Put(&s)
	case c.Verb == VerbAdd:
		e.Add(&s)
	case c.Verb != VerbDelete:
		return Refuse(&s, "%.20q is not one of the verbs set, add and delete", c.Verb)
	case len(s.Data) > 0:
		e.Remove(&s)
	case s.Type != 0:
		e.Delete(s.Key())
	default:
		for _, old := range slices.Clone(e.At(s.Name)) {
			if old.Datacenter == s.Datacenter && (s.Name != e.name || old.Type != SOA && old.Type != NS) {
				e.Delete(old.Key())
			}
		}
	}
	// Finish checks the limits too, but each further change of such a name would take longer.
	if now := e.Get(s.Key()); now != nil && (e.sizes[now] > MaxSetBytes || len(e.At(s.Name)) > 2*MaxNameSets) {
		return e.checkName(s.Name)
	}
	return nil
}

// Info describes a zone in a list.
type Info struct {
	Head
	Records int
	Sum     uint64
}

// Info returns the zone's description.
func (z *Zone) Info() Info { return Info{z.Head, z.records, z.sum} }
