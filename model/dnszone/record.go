package dnszone

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/miekg/dns"

	"consul.internal/internal/fault"
	"consul.internal/internal/shell"
	"consul.internal/model/catalog"
)

// This file defines the HTTP API's representation of zones and records. In the API, names lack the final dot.

// Description is a zone without its records.
type Description struct {
	Name string
	Settings
	Serial                   uint32
	Records                  int
	CreateIndex, ModifyIndex uint64
	Copy                     CopyStatus `json:",omitzero"`
	Uncopied                 []string   `json:",omitempty"` // see Zone.Uncopied
}

// Configuration is the body of a write to a zone's settings. It embeds Description, so that a client can write back what it has
// read.
type Configuration struct {
	Description
	SourceKey *TSIGKey `json:",omitempty"` // a key to store; Source.Key is set to its name
}

// Description returns the form for the HTTP API.
func (i Info) Description() Description {
	return Description{Display(i.Name), i.Settings, i.Serial, i.Records, i.CreateIndex, i.ModifyIndex, i.Copy, i.Uncopied}
}

// RefuseRead returns an error for a forwarded zone, and for a secondary zone that has never been transferred. The records of such a
// zone are on other servers, so an empty listing would mislead.
func (d Description) RefuseRead() error {
	switch {
	case d.Type() == Forwarded:
		return fault.Newf(fault.Conflict, "DNS zone %s is forwarded to %s, and has no records here: read or write them there", d.Name, d.Forward)
	case d.Type() == Secondary && d.Copy.Transferred == 0:
		return fault.Newf(fault.Conflict, `DNS zone %s has not been copied from its primary yet: see "consul dns zone status %s"`,
			d.Name, shell.Args(d.Name))
	}
	return nil
}

// Absent returns the error for a zone that does not exist.
func Absent(zone string) error {
	return fault.Newf(fault.NotFound, `DNS zone %s does not exist: "consul dns zone list" shows those that do`, Display(zone))
}

// Means reports whether the user-written settings s, once normalized, equal the stored settings.
func (s Settings) Means(stored Settings) bool {
	s, err := s.normalized()
	return err == nil && s.Same(stored)
}

// Record is the text form of a Set.
type Record struct {
	Name       string
	Type       Type     `json:",omitempty"`
	TTL        *uint32  `json:",omitempty"` // nil in a write keeps the TTL
	Data       []string `json:",omitempty"`
	Datacenter string   `json:",omitempty"`
	Made       bool     `json:",omitempty"`
	// ModifyIndex is the check-and-set index in a write; it becomes Change.CAS.
	ModifyIndex *uint64 `json:",omitempty"`
}

// Listing is a zone with some or all of its records.
type Listing struct {
	Zone    Description
	Records []Record
}

// Step is the text form of a Change.
type Step struct {
	Verb Verb
	Record
}

// Batch is the body of a write to records.
type Batch struct {
	Changes  []Step
	Settings *Settings `json:",omitempty"` // if set, replaces the zone's settings in the same write
}

// Result describes a zone after a write, or before its deletion.
type Result struct {
	Zone    Description
	Changed bool
}

// Record returns a set as text. An SOA record gets the zone's serial.
func (h Head) Record(s *Set) Record {
	r := Record{Display(s.Name), s.Type, &s.TTL, (&Zone{Head: h}).Texts(s), s.Datacenter, s.Generated, &s.ModifyIndex}
	if s.Type == ALIAS {
		r.TTL = nil
	}
	return r
}

// Set parses r into a Set. A missing TTL becomes 0.
func (r *Record) Set() (*Set, error) {
	name, err := ParseName(r.Name)
	if err != nil {
		return nil, err
	}
	s := &Set{Name: name, Type: r.Type, Generated: r.Made, Datacenter: catalog.Fold(r.Datacenter), Data: make([]Data, len(r.Data))}
	switch {
	case s.Datacenter != "" && !validDatacenter(s.Datacenter):
		return nil, fault.Newf(fault.Invalid, "%s: %.70q is not the name of a datacenter", Display(name), r.Datacenter)
	case r.Type == 0 && len(r.Data) > 0:
		return nil, fault.Newf(fault.Invalid, "%s: the type of the record is missing", Display(name))
	case r.TTL != nil:
		s.TTL = *r.TTL
	}
	for i, text := range r.Data {
		if s.Data[i], err = r.Type.ParseInput(text); err != nil {
			return nil, Refuse(s, "%v", err)
		}
	}
	return s, nil
}

// CheckGivenData refuses a deletion from JSON whose empty list of data would mean all records of the type.
func (s *Step) CheckGivenData() error {
	if s.Verb == VerbDelete && s.Data != nil && len(s.Data) == 0 {
		return fault.Newf(fault.Invalid,
			"%.100q: Data is empty, which would delete all records of the type: list the data, or leave the field out", s.Name)
	}
	return nil
}

// Change parses the step.
func (s *Step) Change() (Change, error) {
	set, err := s.Set()
	if err != nil {
		return Change{}, err
	}
	return Change{Verb: s.Verb, Set: *set, KeepTTL: s.TTL == nil, CAS: s.ModifyIndex}, nil
}

// ParseInput is like ParseData, but takes the data of a TXT record literally unless it begins with a quote or with `\#`. It divides
// a long text into strings of 255 bytes.
func (t Type) ParseInput(text string) (Data, error) {
	if t.IsAddress() { // the parser of zone files would allocate a hundred times the size of the text
		if a, err := netip.ParseAddr(text); err == nil && a.Zone() == "" && a.Is4() == (uint16(t) == dns.TypeA) {
			return a.AsSlice(), nil
		}
	}
	if !t.IsText() || text == "" || text[0] == '"' || strings.HasPrefix(text, `\# `) {
		return t.ParseData(text)
	}
	var d Data
	for part := range slices.Chunk([]byte(text), 255) {
		d = append(append(d, byte(len(part))), part...)
	}
	return d, nil
}

// IsText reports whether the type is TXT or SPF.
func (t Type) IsText() bool { return uint16(t) == dns.TypeTXT || uint16(t) == dns.TypeSPF }
