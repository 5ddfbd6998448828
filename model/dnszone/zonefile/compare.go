package zonefile

import (
	"errors"
	"fmt"

	"consul.internal/model/dnszone"
)

// Difference is a set before and after an import. One of the two may be nil.
type Difference struct{ Old, New *dnszone.Set }

// Plan is what an import does to a zone.
type Plan struct {
	Differences []Difference
	// Kept counts the ALIAS and per-datacenter records that the import keeps although the file lacks them.
	Kept int
}

// Compare returns the changes that make a zone match the file. The have argument holds the zone's current sets. Records that the
// file lacks are deleted, provided that the file's format can express them. With merge, nothing is deleted.
//
// Compare validates the result as a server will, so that an error can name the line in the file.
func (f *File) Compare(have []*dnszone.Set, merge bool) (*Plan, error) {
	e, err := dnszone.Create(f.Zone)
	if err != nil {
		return nil, err
	}
	plan, old := new(Plan), make(map[dnszone.Key]*dnszone.Set, len(have))
	for _, s := range have {
		switch old[s.Key()] = s; {
		case f.byKey[s.Key()] != nil:
		case !merge && f.covers(s):
			plan.Differences = append(plan.Differences, Difference{Old: s})
		default:
			if e.Put(s); special(s.Type, s.Datacenter) && !merge {
				plan.Kept += len(s.Data)
			}
		}
	}
	for _, entry := range f.Entries {
		s, was := entry.Set, old[entry.Key()]
		if entry.KeepTTL && was != nil {
			s.TTL = was.TTL
		} else if entry.KeepTTL {
			s.TTL = dnszone.DefaultTTL
		}
		e.Put(&s)
		if now := e.Get(s.Key()); !same(was, now) {
			plan.Differences = append(plan.Differences, Difference{was, now})
		}
	}
	e.Restore() // Keep Finish from checking every set as new. The loop below checks only the changed sets.
	_, z, err := e.Finish(dnszone.Stamp{Index: 1, Domain: "consul."})
	for _, d := range plan.Differences {
		if err == nil && d.New != nil {
			err = z.CheckNew(d.New, d.Old)
		}
	}
	if bad, ok := errors.AsType[*dnszone.SetError](err); ok && f.byKey[bad.Key] != nil {
		return nil, fmt.Errorf("%s: %w", f.byKey[bad.Key].Place, err)
	}
	if err != nil {
		return nil, err
	}
	return plan, dnszone.CheckLimits(nil, z)
}

// special reports whether a record is an ALIAS or per-datacenter record, which other DNS software does not support.
func special(t dnszone.Type, datacenter string) bool { return t == dnszone.ALIAS || datacenter != "" }

// covers reports whether an import should delete s if the file lacks it.
func (f *File) covers(s *dnszone.Set) bool {
	switch {
	case special(s.Type, s.Datacenter):
		return false
	case f.Format == Zone:
		return s.CountsIn(f.Zone)
	case isReverse(f.Zone):
		return s.Type == ptr
	}
	return s.Type.IsAddress()
}

// same reports whether a record set is equal in the zone (was) and in the file (now). A different SOA serial counts as a change
// only if the file's serial is later.
func same(was, now *dnszone.Set) bool {
	if was == nil {
		return false
	}
	a, isSOA := soaOf(was)
	if b, ok := soaOf(now); isSOA && ok {
		ahead := dnszone.Later(b.Serial, a.Serial)
		b.Serial = a.Serial
		return !ahead && a.String() == b.String()
	}
	given := *was
	given.Generated = false
	return given.Same(now)
}
