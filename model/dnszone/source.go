package dnszone

import (
	"slices"
	"strings"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/internal/shell"
	"consul.internal/model/upstream"
)

// Source lists the servers from which a secondary zone is copied. Like Head.Copy, it is excluded from the zone's fingerprint.
// Every change of Source still raises the zone's ModifyIndex.
type Source struct {
	Primaries []string `cbor:",omitempty" json:",omitempty"` // addresses with ports
	Key       string   `cbor:",omitempty" json:",omitempty"` // name of the TSIG key that signs all messages
}

// MaxPrimaries limits Source.Primaries.
const MaxPrimaries = 16

// Same reports whether two normalized sources are equal.
func (s Source) Same(o Source) bool { return s.Key == o.Key && slices.Equal(s.Primaries, o.Primaries) }

func (s Source) String() string { return strings.Join(s.Primaries, ", ") }

func (s Source) normalized() (out Source, err error) {
	if len(s.Primaries) > MaxPrimaries {
		return out, fault.Newf(fault.Invalid, "Source.Primaries may have at most %d entries", MaxPrimaries)
	}
	for _, text := range s.Primaries {
		at, err := upstream.ParseAddr(text, 53)
		if err != nil {
			return out, fault.Newf(fault.Invalid, "Source.Primaries: %.100q is not an address such as 10.0.0.5 or 10.0.0.5:5353", text)
		}
		if !slices.Contains(out.Primaries, at.String()) {
			out.Primaries = append(out.Primaries, at.String())
		}
	}
	if s.Key != "" {
		out.Key, err = ParseName(s.Key)
	}
	return out, err
}

// RefuseWrite returns an error if z is a secondary zone. z may be nil.
func (z *Zone) RefuseWrite() error {
	if z == nil {
		return nil
	}
	return z.Info().Description().RefuseWrite()
}

// RefuseWrite returns an error if the zone is a secondary one.
func (d Description) RefuseWrite() error {
	if d.Type() != Secondary {
		return nil
	}
	return fault.Newf(fault.Conflict,
		`DNS zone %s is a read-only copy of %s: write there, or make it writable with "consul dns zone detach %s"`,
		d.Name, d.Source, shell.Args(d.Name))
}

// checkSecondary refuses writes to the records of a secondary zone. It also refuses to change an existing zone to or from a
// secondary zone. Only a restore may create a secondary zone with records.
func (e *Editor) checkSecondary(next Settings) error {
	name, secondary := Display(e.name), next.Type() == Secondary
	switch was := e.base.RefuseWrite(); {
	case was != nil && !secondary:
		return fault.Newf(fault.Conflict,
			`DNS zone %s is a copy of %s, and needs at least one primary: "consul dns zone detach %s" makes it writable`,
			name, e.base.Settings.Source, shell.Args(name))
	case !secondary && next.Source.Key != "":
		return fault.Newf(fault.Invalid, "DNS zone %s has no primary, so it needs no key for a primary", name)
	case !secondary:
	case e.base != nil && was == nil:
		return fault.Newf(fault.Conflict, "DNS zone %s has records of its own, which a primary would replace: delete it first", name)
	case len(e.changed) > 0 && e.base != nil:
		return was
	case len(e.changed) > 0 && !e.restores:
		return fault.Newf(fault.Invalid, "DNS zone %s gets its records from %s: create it without records", name, next.Source)
	}
	return nil
}

// keepSerial gives a secondary zone the serial of its source. A restored zone counts as expired until a primary has answered.
func (e *Editor) keepSerial(head *Head, given uint32, now time.Time) {
	switch {
	case head.Settings.Type() != Secondary:
	case e.base != nil:
		head.Serial = e.base.Serial
	case e.Get(Key{Name: e.name, Type: SOA}).Generated:
		head.Serial = 0
	default:
		head.Serial, head.Copy = given, CopyStatus{Transferred: UnixTime(now.Unix()), Expires: UnixTime(now.Unix())}
	}
}
