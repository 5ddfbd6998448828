package view

import (
	"time"

	"consul.internal/internal/boottime"
	"consul.internal/model/changefeed"
	"consul.internal/model/dnszone"
)

// Storage persists mirrors' last known answers across restarts. Its methods never block on disk
// I/O.
type Storage interface {
	// Load returns all records of a datacenter.
	Load(datacenter string) []Record
	// Put stores a record, replacing any existing record for the same name. If both have the same Version and differ only in the
	// output of checks, a restart may bring the former record back.
	Put(Record)
	// Drop removes a name. If scrub is set, its data is also promptly erased from disk.
	Drop(datacenter string, s Subject, scrub bool)
}

// Record is the last known answer for a name. It is immutable.
type Record struct {
	Datacenter string
	Subject    Subject
	Position   Position
	Changed    uint64              // index of the last change
	Version    uint64              // index of the last change other than the output of checks; 0 if unknown
	Learned    time.Time           // when the answer was last known to be current, by the wall clock
	Changes    []changefeed.Change // changes that rebuild the content from scratch
	Zone       *dnszone.Zone       // takes the place of Changes for KindZone
}

// Valid reports whether r is well formed. Use it on records read from outside the process.
func (r *Record) Valid() bool {
	if r.Subject == fullSubject() {
		// This special record says when a full copy was complete. r.Changed holds the copy's checksum (fullCopy.versions).
		return r.Datacenter != "" && len(r.Changes) == 0
	}
	if r.Zone != nil {
		return r.Datacenter != "" && r.Subject == ZoneSubject(r.Zone.Name)
	}
	if r.Datacenter == "" || !r.Subject.Valid() || r.Subject.Kind == KindIndex || len(r.Changes) == 0 {
		return false
	}
	for _, c := range r.Changes {
		if !validChange(c) || !belongs(c, r.Subject) || !c.Op.Sets() {
			return false
		}
	}
	return true
}

// value converts r to its in-memory form, or returns nil if r is invalid.
func (r *Record) value() *value {
	if !r.Valid() {
		return nil
	}
	var none *value
	e := &Event{Subject: r.Subject, Position: r.Position, Reset: true, Changes: r.Changes}
	if r.Zone != nil {
		e.Changes = documentChanges(&changefeed.Document{Zone: r.Zone})
	}
	v := none.next(e, nil, r.Learned)
	if v.absent() {
		return nil
	}
	if r.Changed != 0 {
		v.changed = r.Changed
	}
	v.version = r.Version
	return v
}

// record converts v to its persistent form.
func (v *value) record(datacenter string, s Subject, clock boottime.Clock) Record {
	r := Record{
		Datacenter: datacenter, Subject: s, Position: v.position, Changed: v.changed, Version: v.version,
		Learned: clock.Wall(v.asOf), Zone: zoneOf(v.document),
	}
	if r.Zone == nil {
		r.Changes = v.changes()
	}
	return r
}

// noStorage is a no-op Storage, used when persistence is disabled.
type noStorage struct{}

func (noStorage) Load(string) []Record       { return nil }
func (noStorage) Put(Record)                 {}
func (noStorage) Drop(string, Subject, bool) {}
