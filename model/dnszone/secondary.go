package dnszone

import (
	"iter"
	"slices"
)

// This file finds records that would make a secondary reject the zone. New records of that kind are refused. Release 0.3.0 accepted
// them, so a stored zone may still have some.

// CheckNew returns a *SetError if s adds a record that a secondary would reject. old is the previous version of s, or nil. Records
// that old already has are not checked.
func (z *Zone) CheckNew(s, old *Set) error {
	added := false
	stored := old.dataSet()
	for _, d := range s.Data {
		if stored[string(d)] {
			continue
		}
		added = true
		if err := s.Type.CheckData(d); err != nil {
			return Refuse(s, "%v", err)
		}
	}
	if !added {
		return nil
	}
	return z.checkDNAME(s)
}

// dataSet returns the data of a set, which may be nil, as the keys of a map.
func (s *Set) dataSet() map[string]bool {
	if s == nil {
		return nil
	}
	all := make(map[string]bool, len(s.Data))
	for _, d := range s.Data {
		all[string(d)] = true
	}
	return all
}

// checkDNAME returns an error if s breaks the DNAME rules of RFC 6672, sections 2.3 and 2.4. A datacenter-specific DNAME conflicts
// only with records specific to the same datacenter.
func (z *Zone) checkDNAME(s *Set) error {
	hides := func(o *Set) bool { return o.Type == DNAME && (o.Datacenter == "" || o.Datacenter == s.Datacenter) }
	for above := range Upwards(s.Name) {
		if len(above) < len(z.Name) {
			break
		}
		if above != s.Name && slices.ContainsFunc(z.At(above), hides) {
			return Refuse(s, "the name is below the DNAME record of %s, which allows no data there: delete one of them", Display(above))
		}
	}
	if s.Type != NS && s.Type != DNAME {
		return nil
	}
	has := func(t Type) bool { return z.Get(Key{s.Name, t, s.Datacenter}) != nil }
	if s.Name != z.Name && has(NS) && has(DNAME) {
		return Refuse(s, "only the apex of a zone can have both NS and DNAME records: delete one of them")
	}
	if s.Type == DNAME && z.hasBelow(s.Name, s.Datacenter) {
		return Refuse(s, "names below it have records, and a DNAME allows no data there: delete them first")
	}
	return nil
}

// hasBelow reports whether any name below name has a set for the given datacenter. The datacenter "" matches any set. name must
// exist in the zone.
func (z *Zone) hasBelow(name, datacenter string) bool {
	if name != z.Name {
		n := z.names.get(name)
		return (datacenter == "" && len(n.below) > 0) || n.hasBelow(datacenter)
	}
	for s := range z.All() { // the apex keeps no count of the sets below it
		if s.Name != name && (datacenter == "" || s.Datacenter == datacenter) {
			return true
		}
	}
	return false
}

// Rejected runs CheckNew on all sets of a zone and yields the errors, in zone file order.
func Rejected(zone string, sets []*Set) iter.Seq[error] {
	return func(yield func(error) bool) {
		z := (*Zone)(nil).with(Head{Name: zone}, sets)
		for _, s := range z.Sorted() {
			if err := z.CheckNew(s, nil); err != nil && !yield(err) {
				return
			}
		}
	}
}
