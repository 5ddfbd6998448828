package dnszone

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/miekg/dns"

	"consul.internal/internal/fault"
	"consul.internal/internal/shell"
)

// This file turns the records of a transfer into a change of a secondary zone. Invalid and unsupported records are omitted.

const (
	maxNotes = 10
	// typeSigning is the record type in which BIND stores its signing state.
	typeSigning = 65534
	// guardedRecords is the minimum number of records for a zone to be protected against mass deletion. A transfer that deletes more
	// than a third of such a zone needs an operator's approval.
	guardedRecords = 100
)

// Copy is the result of a transfer.
type Copy struct {
	SOA     *dns.SOA
	Signed  bool
	LeftOut int
	Notes   []string
	Deletes int // the number of records by which the sets shrink

	base uint64 // Zone.setSum of the version on which the changes below are based
	sets []*Set
}

// Receiver collects the records of a transfer.
type Receiver struct {
	zone           *Zone
	e              *Editor
	copy           Copy
	records, bytes int
}

// Receive begins a transfer. An incremental transfer modifies the zone's records, and a full transfer replaces them.
func (z *Zone) Receive(incremental bool) *Receiver {
	if incremental {
		return &Receiver{zone: z, e: z.Edit(), copy: Copy{Signed: z.Copy.Signed}}
	}
	return &Receiver{zone: z, e: (*Zone)(nil).with(z.Head, nil).Edit()}
}

// bySigner reports whether records of the type are of no use without the zone's signatures.
func (t Type) bySigner() bool {
	return t.IsSignature() || slices.Contains([]uint16{dns.TypeDNSKEY, dns.TypeCDNSKEY, dns.TypeCDS, dns.TypeZONEMD, typeSigning}, uint16(t))
}

func (r *Receiver) leaveOut(why error) {
	if r.copy.LeftOut++; len(r.copy.Notes) < maxNotes {
		r.copy.Notes = append(r.copy.Notes, why.Error())
	}
}

// setOf converts an unpacked record to a set. It returns nil for DNSSEC records and invalid records, which the copy omits.
func (r *Receiver) setOf(rr dns.RR) *Set {
	h := *rr.Header()
	if Type(h.Rrtype).bySigner() {
		r.copy.Signed = true
		return nil
	}
	EscapeBackslashes(rr)
	s, err := SetOf(rr)
	switch {
	case s == nil:
	case err != nil, len(s.Data[0]) < int(h.Rdlength): // the library drops what it cannot represent
		err = Refuse(s, "the data is malformed")
	case h.Class != dns.ClassINET:
		err = Refuse(s, "the class is not IN")
	case s.Type == ALIAS:
		err = Refuse(s, "the private type %d has another meaning here", ALIAS)
	default:
		if s.TTL > MaxTTL { // RFC 2181, section 8
			s.TTL = 0
		}
		err = s.check(r.zone.Name)
		if bad := s.Type.CheckData(s.Data[0]); err == nil && bad != nil {
			err = Refuse(s, "%v", bad)
		}
	}
	if err != nil {
		r.leaveOut(err)
		return nil
	}
	return s
}

// Add adds a record of the transfer. If the record could not be unpacked, rr is only its header. Add returns an error once the
// transfer exceeds the size limits of a zone.
func (r *Receiver) Add(rr dns.RR) error {
	s := r.setOf(rr)
	if s == nil {
		return nil
	}
	const apexRecords = 100 // Zone.Records does not count the NS records of the apex
	if r.records, r.bytes = r.records+1, r.bytes+s.Data[0].size(); r.records > MaxZoneRecords+apexRecords || r.bytes > MaxBytes {
		return fault.Newf(fault.Invalid, "it sends more than the limits of %d records and %d MiB: divide the zone, or forward it",
			MaxZoneRecords, MaxBytes>>20)
	}
	switch old := r.e.Get(s.Key()); {
	case old == nil && len(r.e.At(s.Name)) >= MaxNameSets:
		r.leaveOut(Refuse(s, "the limit on types of one name is %d", MaxNameSets))
	case r.e.sizes[old] <= MaxSetBytes: // stop adding to an oversized set; Finish omits it anyway
		r.e.Add(s)
	}
	return nil
}

// Remove deletes a record. It returns an error if the zone lacks the record, because the copy then differs from the version that
// the primary assumes.
func (r *Receiver) Remove(rr dns.RR) error {
	s := r.setOf(rr)
	if s == nil {
		return nil
	}
	if !r.e.Get(s.Key()).Has(s.Data[0]) {
		return fmt.Errorf("it deletes a record of %s that the copy lacks", s.Key())
	}
	r.e.Remove(s)
	return nil
}

// Finish ends the transfer with the zone's SOA record. domain is the agent's DNS domain.
func (r *Receiver) Finish(soa *dns.SOA, domain string) (*Copy, error) {
	e := r.e
	set := r.setOf(soa)
	if set == nil {
		return nil, errors.New("its SOA record is malformed")
	}
	e.Put(set)
	if _, err := e.completeApex(domain); err != nil {
		return nil, err
	}
	var sets []*Set
	for _, name := range slices.Sorted(maps.Keys(e.changed)) {
		for {
			refusal, refused := errors.AsType[*SetError](e.checkName(name))
			if !refused {
				break
			}
			r.leaveOut(refusal)
			e.Delete(refusal.Key)
		}
		sets = e.appendChanges(sets, name, 0)
	}
	next := r.withoutHidden(e.base.with(e.base.Head, sets), sets)
	c := r.copy
	c.SOA, c.base = soa, r.zone.setSum
	next.Changes(r.zone, func(was, now *Set) {
		if was.Same(now) {
			return
		}
		if now == nil {
			now = &Set{Name: was.Name, Type: was.Type}
		}
		if c.sets = append(c.sets, now); was != nil && (was.Name != next.Name || was.Type != NS) {
			c.Deletes += max(len(was.Data)-len(now.Data), 0)
		}
	})
	return &c, nil
}

// withoutHidden removes from z each changed set that conflicts with a DNAME record, and returns the result. If the DNAME set has
// changed too, the DNAME wins, because DNAME sets are checked last.
func (r *Receiver) withoutHidden(z *Zone, changed []*Set) *Zone {
	for _, dnames := range []bool{false, true} {
		var gone []*Set
		for _, s := range changed {
			if len(s.Data) == 0 || (s.Type == DNAME) != dnames {
				continue
			}
			if err := z.checkDNAME(s); err != nil {
				r.leaveOut(err)
				gone = append(gone, &Set{Name: s.Name, Type: s.Type})
			}
		}
		z = z.with(z.Head, gone)
	}
	return z
}

// Hold decides whether transfer c must wait until an operator accepts it. If so, Hold returns the reason and a description of the
// transfer. Otherwise why is "".
func (z *Zone) Hold(c *Copy, from string) (why string, _ HeldTransfer) {
	switch {
	case z.Empty():
		return "", HeldTransfer{}
	case int32(c.SOA.Serial-z.Serial) < 0:
		why = fmt.Sprintf("has the serial %d, which is lower than the copy's %d, and would delete %d of %d records",
			c.SOA.Serial, z.Serial, c.Deletes, z.records)
	case z.records >= guardedRecords && 3*c.Deletes > z.records:
		why = fmt.Sprintf("would delete %d of %d records with the serial %d", c.Deletes, z.records, c.SOA.Serial)
	default:
		return "", HeldTransfer{}
	}
	sum := sumOf(fmt.Append(nil, z.Name, c.SOA.Serial, c.base))
	for _, s := range c.sets {
		sum += s.sum()
	}
	h := HeldTransfer{fmt.Sprintf("%08x", uint32(sum)), from, c.SOA.Serial, c.Deletes}
	return fmt.Sprintf(`%s %s; correct the source, or take its version with "consul dns zone accept %s"`,
		from, why, shell.Args(Display(z.Name), h.ID)), h
}

// Copied returns a patch that sets the copy status of a secondary zone, and the patched zone. If c is not nil, the patch also has
// the records and the serial of that transfer.
func (z *Zone) Copied(c *Copy, status CopyStatus, at Stamp) (*Patch, *Zone, error) {
	head := z.Head
	head.Copy = status
	if c == nil {
		return z.withHead(head, nil, at)
	}
	if c.base != z.setSum {
		return nil, nil, ErrOtherBase
	}
	head.Serial, head.Changed, head.Copy.Transferred = c.SOA.Serial, at.Now.Unix(), UnixTime(at.Now.Unix())
	head.Copy.Signed, head.Copy.LeftOut, head.Copy.Notes = c.Signed, c.LeftOut, c.Notes
	return z.withHead(head, c.sets, at)
}

// Detached returns a patch that makes a secondary zone writable, and the patched zone.
func (z *Zone) Detached(at Stamp) (*Patch, *Zone, error) {
	if z.Empty() {
		return nil, nil, fault.Newf(fault.Conflict,
			"DNS zone %s has not been copied yet, so it would have no records: delete it if that is what you intend", Display(z.Name))
	}
	head := z.Head
	head.Settings.Source, head.Copy = Source{}, CopyStatus{}
	return z.withHead(head, nil, at)
}

// withHead returns a patch that applies head and sets, and the patched zone. The caller must have validated the sets.
func (z *Zone) withHead(head Head, sets []*Set, at Stamp) (*Patch, *Zone, error) {
	head.ModifyIndex++
	p, next := z.Edit().Restamp(&Patch{Head: head, Base: z.sum, Sets: sets}, at.Index)
	return p, next, nil
}
