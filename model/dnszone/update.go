package dnszone

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/miekg/dns"
)

// This file carries out UPDATE messages (RFC 2136). Where the RFC leaves a choice, it follows BIND 9.18.

// UpdateError says why an UPDATE message was rejected.
type UpdateError struct {
	Rcode  int
	Reason string
}

func (e *UpdateError) Error() string { return e.Reason }

// record is a record of an UPDATE message. Its class selects the kind of change or prerequisite.
type record struct {
	Set   // with at most one Data
	class uint16
}

func (r *record) fail(rcode int, format string, args ...any) error {
	return &UpdateError{rcode, r.Key().String() + ": " + fmt.Sprintf(format, args...)}
}

// recordOf converts a record that was unpacked from a message.
func (z *Zone) recordOf(rr dns.RR) (*record, error) {
	h := *rr.Header()
	name, err := ParseName(h.Name)
	r := &record{Set{Name: name, Type: Type(h.Rrtype), TTL: h.Ttl}, h.Class}
	_, known := dns.TypeToRR[h.Rrtype]
	switch {
	case err != nil:
		return nil, &UpdateError{dns.RcodeFormatError, err.Error()}
	case !Within(name, z.Name):
		return nil, r.fail(dns.RcodeNotZone, "the name is outside the DNS zone %s", Display(z.Name))
	case r.Type == ALIAS:
		return nil, r.fail(dns.RcodeRefused, `updates cannot read or write ALIAS records: use "consul dns record"`)
	case h.Rdlength > 0:
		rr = dns.Copy(rr)
		EscapeBackslashes(rr)
		d, err := DataOf(rr)
		if err != nil || len(d) < int(h.Rdlength) || !r.Type.wellFormed(d) { // the library drops what it cannot represent
			return nil, r.fail(dns.RcodeFormatError, "the data is malformed")
		}
		r.Data = []Data{d}
	case h.Class == dns.ClassINET && known:
		return nil, r.fail(dns.RcodeFormatError, "the data is missing")
	case h.Class == dns.ClassINET:
		r.Data = []Data{{}}
	}
	return r, nil
}

// Update checks the sections of an unpacked UPDATE message that k has signed, and returns an editor with the changes. It ignores
// per-datacenter records. zones lists all zones, and may be nil. An error is an *UpdateError.
func (z *Zone) Update(k *TSIGKey, zones *List, prerequisites, updates []dns.RR) (*Editor, error) {
	if err := cmp.Or(z.RefuseWrite(), k.RefuseZone(z.Name)); err != nil {
		return nil, &UpdateError{dns.RcodeRefused, err.Error()}
	}
	if len(k.Names) == 0 {
		return nil, &UpdateError{dns.RcodeRefused, "the key is only for transfers: create one with names"}
	}
	records := make([]*record, len(updates))
	for i, rr := range updates {
		var err error
		if records[i], err = z.recordOf(rr); err == nil {
			err = z.prescan(k, records[i])
		}
		if err != nil {
			return nil, err
		}
	}
	if err := z.checkChildren(zones, records); err != nil {
		return nil, err
	}
	if err := z.checkPrerequisites(prerequisites); err != nil {
		return nil, err
	}
	u := updater{z.Edit(), z.Serial}
	for _, r := range records {
		if r.class == dns.ClassINET {
			u.add(r)
		} else {
			u.delete(r)
		}
	}
	for _, r := range records { // a DS record needs a delegation
		ds := Key{Name: r.Name, Type: Type(dns.TypeDS)}
		if (r.Type == NS || r.Type == ds.Type) && u.Get(Key{Name: r.Name, Type: NS}) == nil {
			u.Delete(ds)
		}
	}
	return u.Editor, nil
}

// general returns the sets that are for all datacenters.
func general(sets []*Set) []*Set {
	return slices.DeleteFunc(slices.Clone(sets), func(s *Set) bool { return s.Datacenter != "" })
}

// prescan checks that a change is well formed (RFC 2136, section 3.4.1) and that k permits it.
func (z *Zone) prescan(k *TSIGKey, r *record) error {
	switch {
	case r.class != dns.ClassINET && r.class != dns.ClassANY && r.class != dns.ClassNONE:
		return r.fail(dns.RcodeFormatError, "the class must be IN, ANY or NONE")
	case r.Type.IsMeta() && (r.class != dns.ClassANY || r.Type != AnyType):
		return r.fail(dns.RcodeFormatError, "a zone cannot have records of this type")
	case r.class != dns.ClassINET && r.TTL != 0, r.class == dns.ClassANY && r.Data != nil:
		return r.fail(dns.RcodeFormatError, "a deletion has a TTL or superfluous data")
	case r.Type.IsSignature():
		return r.fail(dns.RcodeRefused, "zones are not signed here: let a secondary sign the zone")
	case !k.Covers(r.Name):
		return r.fail(dns.RcodeRefused, `the key may not update this name: "consul dns key list" shows its names`)
	}
	if r.class == dns.ClassINET && !r.Type.obsolete() && !z.Get(r.Key()).Has(r.Data[0]) {
		if err := r.Type.CheckData(r.Data[0]); err != nil {
			return r.fail(dns.RcodeFormatError, "%v", err)
		}
	}
	touched := []*Set{&r.Set}
	if r.Type == AnyType {
		touched = general(z.At(r.Name))
	}
	for _, s := range touched {
		if s.Type != ALIAS && !k.Writes(s.Type) {
			return r.fail(dns.RcodeRefused, `the key may not update records of type %s: "consul dns key list" shows its types`, s.Type)
		}
	}
	return nil
}

// checkPrerequisites implements RFC 2136, section 3.2. A name with an ALIAS record counts as "in use".
func (z *Zone) checkPrerequisites(prerequisites []dns.RR) error {
	var exact []*record
	wanted := map[Key][]Data{}
	for _, rr := range prerequisites {
		if rr.Header().Ttl != 0 {
			return &UpdateError{dns.RcodeFormatError, "a prerequisite has a TTL"}
		}
		r, err := z.recordOf(rr)
		if err != nil {
			return err
		}
		exists, missing, present := z.Get(r.Key()) != nil, dns.RcodeNXRrset, dns.RcodeYXRrset
		if r.Type == AnyType {
			exists, missing, present = len(general(z.At(r.Name))) > 0, dns.RcodeNameError, dns.RcodeYXDomain
		}
		switch {
		case r.class == dns.ClassINET:
			if wanted[r.Key()] == nil {
				exact = append(exact, r)
			}
			wanted[r.Key()] = append(wanted[r.Key()], r.Data...)
		case r.class != dns.ClassANY && r.class != dns.ClassNONE, r.Data != nil:
			return r.fail(dns.RcodeFormatError, "the prerequisite has a wrong class or superfluous data")
		case r.class == dns.ClassANY && !exists:
			return r.fail(missing, "a prerequisite needs such a record")
		case r.class == dns.ClassNONE && exists:
			return r.fail(present, "a prerequisite forbids such a record")
		}
	}
	for _, r := range exact {
		if !z.hasExactly(r.Key(), wanted[r.Key()]) {
			return r.fail(dns.RcodeNXRrset, "a prerequisite needs other records")
		}
	}
	return nil
}

// hasExactly reports whether a set has these records and no others. As in BIND, a record that is given twice does not match.
func (z *Zone) hasExactly(k Key, want []Data) bool {
	s := z.Get(k)
	if s == nil {
		return false
	}
	have := s.Data
	if s.Type == SOA {
		d, _ := DataOf(z.RRs(s, s.Name)[0]) // with the serial; nil on error
		have = []Data{d}
	}
	slices.SortFunc(want, s.Type.compare)
	return slices.EqualFunc(have, want, func(a, b Data) bool { return s.Type.compare(a, b) == 0 })
}

// updater applies the changes of an update in order (RFC 2136, section 3.4.2).
type updater struct {
	*Editor
	serial uint32
}

// add adds a record, and gives its set the record's TTL. It skips the additions that RFC 2136 or BIND silently ignore. A record
// that conflicts with an ALIAS is still added, so that Finish refuses the update. Skipping it silently would confuse the client,
// which cannot see the ALIAS.
func (u *updater) add(r *record) {
	apex, old := r.Name == u.name, u.Get(r.Key())
	conflict := slices.ContainsFunc(general(u.At(r.Name)), func(s *Set) bool { return s.Type != ALIAS && s.Type.Excludes(r.Type) })
	switch t := uint16(r.Type); {
	case conflict, r.Type.obsolete(), t == dns.TypeDS && apex:
	case IsWildcard(r.Name) && (r.Type == NS || r.Type == DNAME):
	case r.Type == SOA:
		const numbers = 20 // SOA data ends with five 32-bit numbers; the serial is the first
		d := r.Data[0]
		if serial := binary.BigEndian.Uint32(d[len(d)-numbers:]); apex && int32(serial-u.serial) > 0 {
			u.serial = serial
			u.Put(&r.Set)
		}
	case old.Has(r.Data[0]) && old.TTL == r.TTL:
	case old == nil || r.Type.Single():
		u.Put(&r.Set)
	default:
		u.extend(&r.Set)
	}
}

// delete deletes a record, a set, or all sets of a name. The apex keeps its SOA record and at least one NS record.
func (u *updater) delete(r *record) {
	for _, s := range general(u.At(r.Name)) {
		switch protected := s.Name == u.name && (s.Type == SOA || s.Type == NS); {
		case s.Type == ALIAS, s.Type != r.Type && r.Type != AnyType:
		case r.class == dns.ClassANY && !protected:
			u.Delete(s.Key())
		case r.class == dns.ClassNONE && (!protected || len(s.Data) > 1):
			u.Remove(&r.Set)
		}
	}
}
