package history

import (
	"slices"
	"strings"

	"consul.internal/model/dnszone"
)

// Stamp is what the leader adds to a log entry, so that all servers record the same revisions.
type Stamp struct {
	Time   int64  `cbor:"t"` // in Unix milliseconds
	Author Author `cbor:"a"`
	Undoes uint64 `cbor:"u,omitempty"` // the number of the revision that the entry takes back
}

// Revision is one change of one object in the persistent history. It is immutable once it is in a Journal.
type Revision struct {
	// Number is the index of the log entry, or the next free number if an entry has changed several objects.
	Number   uint64
	Stamp    Stamp
	Kind     Kind
	Verb     string
	ID, Name string `cbor:",omitempty"` // as in Change; records have the name of their zone
	// FormerName is set if the change has renamed the object.
	FormerName *string `cbor:",omitempty"`
	// Local means that the object belongs to this datacenter, rather than to the primary.
	Local bool `cbor:",omitempty"`
	// Before and After are both empty if the object has a secret, or if the change was too large to keep.
	Before, After Version `cbor:",omitzero"`
	// LostKeys lists the TSIG keys that belonged to a deleted zone.
	LostKeys []string `cbor:",omitempty"`
}

// Version is an object before or after a change. It is empty where the object does not exist.
type Version struct {
	// JSON is the object as the HTTP API shows it, without indexes and secrets. For a zone it contains the settings, and it is empty if
	// only records have changed.
	JSON []byte `cbor:",omitempty"`
	// Sets holds the record sets that the change has touched. They are shared with the zone.
	Sets []*dnszone.Set `cbor:",omitempty"`
}

// IsZero reports whether v is empty.
func (v Version) IsZero() bool { return len(v.JSON)+len(v.Sets) == 0 }

// HiddenToken replaces the token in the version of a prepared query.
const HiddenToken = "<hidden>"

// LastingKinds returns the kinds that have revisions.
func LastingKinds() []Kind {
	return []Kind{Config, Zone, Record, Query, Drain, Policy, Role, Token, TSIGKey}
}

// Versioned reports whether r has the versions that a comparison and an undo need.
func (r *Revision) Versioned() bool { return !r.Before.IsZero() || !r.After.IsZero() }

// Valid reports whether a revision from a snapshot can be used safely.
func (r *Revision) Valid() bool {
	return r != nil && !slices.Contains(r.Before.Sets, nil) && !slices.Contains(r.After.Sets, nil)
}

// Automatic reports whether r changes records by a DNS update, or by replication, which also carries the primary's DNS updates.
func (r *Revision) Automatic() bool {
	return r.Kind == Record && (r.Stamp.Author.Via == ViaUpdate || r.Stamp.Author.Via == ViaReplication)
}

// Mentions reports whether the object or one of the changed records has a name that contains text, which is in lower case.
func (r *Revision) Mentions(text string) bool {
	inSet := func(s *dnszone.Set) bool { return strings.Contains(s.Name, text) }
	return strings.Contains(strings.ToLower(r.ID+" "+r.Name), text) ||
		slices.ContainsFunc(r.Before.Sets, inSet) || slices.ContainsFunc(r.After.Sets, inSet)
}

// size estimates the memory that r retains, in bytes.
func (r *Revision) size() int {
	const fixed, perSet = 384, 128
	n := fixed + len(r.ID) + len(r.Name) + len(r.Stamp.Author.Name)
	for _, name := range r.LostKeys {
		n += len(name)
	}
	for _, v := range []Version{r.Before, r.After} {
		n += len(v.JSON)
		for _, s := range v.Sets {
			n += perSet + s.Size()
		}
	}
	return n
}
