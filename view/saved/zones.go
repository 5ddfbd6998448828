package saved

import (
	"consul.internal/view"
)

// The first file record for a DNS zone holds the complete zone. Later records hold only patches, until the file is rewritten.

// outlastsOwner reports whether a record is kept when the ACL token changes. Only the list of DNS zones is kept, since it contains
// no answers. The old list keeps private names away from the recursors until the new token has fetched a new list.
func (k key) outlastsOwner() bool { return k.subject.Kind == view.KindZones }

// patchZone builds e.Zone by applying e's changes to before, the previous record of the DNS zone, which may be nil. It reports false if
// the changes do not apply to that version. Other kinds of records are left unchanged.
func (e *filed) patchZone(before *filed) bool {
	if e.Subject.Kind != view.KindZone {
		return true
	}
	var err error
	if before != nil && e.Changes[0].Patch.Base != 0 {
		e.Zone, e.size = before.Zone, before.size
	}
	e.Zone, err = view.Patched(e.Zone, e.Changes)
	e.Changes = nil
	return err == nil
}

// ZonesOwner returns the owner of the saved list of DNS zones, or "" if there is no list.
func (s *Store) ZonesOwner(datacenter string) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if e := s.current[key{datacenter, view.ZonesSubject()}]; e != nil {
		return e.owner
	}
	return ""
}
