package history

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/model/dnszone"
)

// ID identifies a revision: "8812" for the queried datacenter, or "dc1:8812" for its primary.
type ID struct {
	Datacenter string
	Number     uint64
}

func (id ID) String() string {
	return strings.TrimPrefix(fmt.Sprint(id.Datacenter, ":", id.Number), ":")
}

// ParseID is the inverse of ID.String.
func ParseID(text string) (ID, error) {
	colon := strings.LastIndex(text, ":")
	number, err := strconv.ParseUint(text[colon+1:], 10, 64)
	if err != nil {
		return ID{}, fault.Newf(fault.Invalid, `%.80q is not the ID of a change, such as 8812 or dc1:8812: "consul history" lists them`, text)
	}
	return ID{catalog.Fold(text[:max(colon, 0)]), number}, nil
}

func (id ID) MarshalText() ([]byte, error) { return []byte(id.String()), nil }

func (id *ID) UnmarshalText(text []byte) (err error) {
	*id, err = ParseID(string(text))
	return err
}

// Entry is a revision or a change of health, as users see it in a list. A change of health has no ID.
type Entry struct {
	ID        ID `json:",omitzero"`
	Time      time.Time
	Author    Author `json:",omitzero"`
	Kind      Kind
	Verb      string
	Object    string `json:",omitempty"` // the object's ID; for a config entry, its kind
	Name      string
	Detail    string `json:",omitempty"` // the fields or records that have changed
	Undoes    ID     `json:",omitzero"`
	Versioned bool

	// These are the fields of a Change of health.
	Node, Service string         `cbor:",omitempty" json:",omitempty"`
	From, To      catalog.Status `cbor:",omitempty" json:",omitempty"`
	Count         int            `cbor:",omitempty" json:",omitempty"`
	Inexact       bool           `cbor:",omitempty" json:",omitempty"`
}

// Entry converts r to a list entry. datacenter is included in the IDs, and may be "".
func (r *Revision) Entry(datacenter string) Entry {
	e := Entry{
		ID: ID{datacenter, r.Number}, Time: time.UnixMilli(r.Stamp.Time).UTC(), Author: r.Stamp.Author, Kind: r.Kind, Verb: r.Verb,
		Object: r.ID, Name: r.Name, Detail: r.detail(), Versioned: r.Versioned(),
	}
	if r.Stamp.Undoes != 0 {
		e.Undoes = ID{datacenter, r.Stamp.Undoes}
	}
	return e
}

// detail lists the first few fields and record sets that have changed.
func (r *Revision) detail() string {
	const most = 3
	if r.Verb != Changed && r.Kind != Record && r.Kind != Config {
		return ""
	}
	var names []string
	for _, d := range fieldDifferences(r.Before, r.After) {
		if r.Verb == Changed || (d.Field != "Kind" && d.Field != "Name") {
			names = append(names, d.Field)
		}
	}
	for _, sets := range [][]*dnszone.Set{r.Before.Sets, r.After.Sets} {
		for _, s := range sets[:min(len(sets), most+1)] {
			names = append(names, s.Key().String())
		}
	}
	slices.Sort(names)
	if names = slices.Compact(names); len(names) > most {
		return strings.Join(names[:most], ", ") + " and more"
	}
	return strings.Join(names, ", ")
}

// Subject returns the kind and name of the object, as in "traffic-policy web".
func (e Entry) Subject() string {
	switch e.Kind {
	case Config:
		return e.Object + " " + e.Name
	case Zone, Record:
		return "DNS zone " + cmp.Or(e.Name, e.Object)
	case Token:
		return fmt.Sprintf("token %q (%s)", e.Name, e.Object)
	}
	return string(e.Kind) + " " + cmp.Or(e.Name, e.Object)
}

// What describes the change in one line, as in "traffic-policy web: Split changed".
func (e Entry) What() string {
	text := e.Verb
	switch {
	case e.Kind.IsHealth():
		return e.healthSubject() + ": " + e.transition()
	case e.Detail == "":
	case e.Verb == Changed, e.Kind == Record:
		text = e.Detail + " " + e.Verb
	default:
		text += " with " + e.Detail
	}
	if e.Undoes.Number != 0 {
		text += fmt.Sprintf(" (undoes %s)", e.Undoes)
	}
	return e.Subject() + ": " + text
}
