package dnszone

import (
	"slices"

	"consul.internal/internal/fault"
)

// Verb says what a Change does.
type Verb string

const (
	VerbSet Verb = "set" // replaces the records of a name and type
	VerbAdd Verb = "add" // adds records to the set with that name and type
	// VerbDelete deletes the given records. Without data it deletes the whole record set. Without a type it deletes all of the
	// name's sets.
	VerbDelete Verb = "delete"
)

// Change is one operation in a user's write to a DNS zone.
type Change struct {
	Verb Verb
	Set  Set
	// KeepTTL is true if the user gave no TTL. An existing record set keeps its TTL, and a new set gets DefaultTTL.
	KeepTTL bool `cbor:",omitempty"`
	// CAS is the ModifyIndex that the record set must have before the write. 0 means that the set must not exist.
	CAS *uint64 `cbor:",omitempty"`
}

// Do applies c to the zone. It returns a fault.Conflict error if c.CAS does not match.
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
			if old.Datacenter == s.Datacenter && (s.Name != e.name || (old.Type != SOA && old.Type != NS)) {
				e.Delete(old.Key())
			}
		}
	}
	// Fail early if the name exceeds its size limits. Waiting for Finish to check them would let the name keep growing, which slows
	// each further change.
	if now := e.Get(s.Key()); now != nil && (e.sizes[now] > MaxSetBytes || len(e.At(s.Name)) > 2*MaxNameSets) {
		return e.checkName(s.Name)
	}
	return nil
}

// Info summarizes a zone for zone listings.
type Info struct {
	Head
	Records  int
	Sum      uint64
	Uncopied []string `cbor:",omitempty" json:",omitempty"` // from Zone.Uncopied; set only in replies for operators
}

func (z *Zone) Info() Info { return Info{Head: z.Head, Records: z.records, Sum: z.sum} }
