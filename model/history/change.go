// Package history records the changes to a server's state, without KV values and secrets.
//
// A Journal is the persistent history.
// It is replicated, and for each change to operator-configured data it holds a Revision with the old and new versions.
// A Log also records frequent changes, such as those to checks and keys, but stores no versions.
// Each server keeps its own Log, because replicating it would make every write larger. The rows about health outlast a restart
// (health.go), and a reader fills one server's gaps from the others (excerpt.go).
package history

import (
	"cmp"
	"time"

	"consul.internal/model/catalog"
)

// Kind identifies the type of object that changed.
type Kind string

const (
	Check    Kind = "check"
	Instance Kind = "instance"
	Node     Kind = "node"
	Key      Kind = "key"
	Session  Kind = "session"
	Config   Kind = "config"
	Query    Kind = "query"
	Drain    Kind = "drain"
	Token    Kind = "token"
	Policy   Kind = "policy"
	Role     Kind = "role"
	Zone     Kind = "zone"
	Record   Kind = "record"
	TSIGKey  Kind = "tsig-key"
	Object   Kind = "object" // an object of a kind that package generic declares

	// Each server observes these kinds by itself.
	Name       Kind = "name" // a service's DNS name, with or without a tag
	Leader     Kind = "leader"
	Datacenter Kind = "datacenter"
)

// HealthKinds returns the kinds whose changes a Log keeps over a restart.
func HealthKinds() []Kind { return []Kind{Check, Instance, Node, Name, Leader, Datacenter} }

func (k Kind) IsHealth() bool { return k == Check || k == Instance || k == Node || k.IsObserved() }

// IsObserved reports whether changes of this kind come from no log entry.
func (k Kind) IsObserved() bool { return k == Name || k == Leader || k == Datacenter }

// The values of Change.From and Change.To that no check has.
const (
	Flapping catalog.Status = "flapping"
	Unknown  catalog.Status = "unknown"
)

// Values of Change.Verb.
const (
	Created  = "created"
	Changed  = "changed"
	Deleted  = "deleted"
	Locked   = "locked"
	Unlocked = "unlocked"

	// These say what the clients of a name get.
	Answered   = "answered" // only instances of this datacenter
	Diverted   = "diverted" // instances of the datacenters in Detail
	LastResort = "last resort"
	Unanswered = "no answer"
	Gone       = "gone" // no answer, and no instance is registered

	Elected = "elected"
	Lost    = "lost"
	Back    = "back"
)

// Change describes a single change to one object. Its JSON is a part of the file format of a Line.
type Change struct {
	At    time.Time
	Index uint64 `json:",omitempty"`
	Kind  Kind
	Verb  string
	// ID is the ID of what changed. For a config entry or a generic object it is the kind, and for a name the tag.
	ID   string `json:",omitempty"`
	Name string `json:",omitempty"`
	// Node and Service name the node and service that the object belongs to, if any.
	Node, Service string `json:",omitempty"`
	// From and To are the old and new status of a check or an observed object, or "" where it does not exist.
	From, To catalog.Status `json:",omitempty"`
	Detail   string         `json:",omitempty"`
	// Accessor is the accessor ID of the token that made the change. It is set only on the server that was the leader at the time.
	Accessor string `cbor:",omitempty" json:",omitempty"`
	// Lasting is set if the change is also recorded in the Journal.
	Lasting bool `cbor:",omitempty" json:"-"`
	// Count is the number of folded transitions, in the row that ends a check's flapping.
	Count int `cbor:",omitempty" json:",omitempty"`
	// Inexact is set if the change has happened at some time in a Gap.
	Inexact bool `cbor:",omitempty" json:",omitempty"`
	// Routine is set for a check's creation, first pass and deletion, which each deploy brings.
	Routine bool `cbor:"-" json:",omitempty"`
	// Machine is set for the record of an enrolled machine, whose name is in Node.
	Machine *Machine `cbor:",omitempty" json:"-"`
	// Entry is the raft index of the log entry that made the change, or 0 if unknown. Committed is the index of the last log entry
	// in the same transaction.
	Entry, Committed uint64 `cbor:"-" json:"-"`
}

// Machine describes an enrolled machine in a Change.
type Machine struct {
	Datacenter string
	Parts      []string // the accessor IDs of its tokens, and the ID of its invitation
}

// size estimates the memory retained by c, in bytes.
func (c *Change) size() int {
	const fixed, machine = 256, 320
	n := fixed + len(c.ID) + len(c.Name) + len(c.Node) + len(c.Service) + len(c.Detail)
	if c.Machine != nil {
		n += machine
	}
	return n
}

// subject identifies the object of a change of health.
type subject struct {
	kind     Kind
	node, id string
}

func checkSubject(node, id string) subject {
	return subject{Check, catalog.Fold(node), catalog.Fold(id)}
}

func (c *Change) subject() subject {
	switch c.Kind {
	case Leader:
		return subject{kind: Leader}
	case Name, Datacenter:
		return subject{kind: c.Kind, id: c.Name}
	}
	return subject{c.Kind, catalog.Fold(c.Node), catalog.Fold(c.ID)}
}

func fails(s catalog.Status) bool { return s != "" && s != catalog.Passing }

// isUsual reports whether c leaves its object in the state that is assumed without any row.
func (c *Change) isUsual() bool { return !fails(c.To) && c.Verb != Diverted && c.Kind != Leader }

// sameState reports whether two observed rows describe one state.
func (c *Change) sameState(o *Change) bool {
	return c.To == o.To && c.Verb == o.Verb && c.Detail == o.Detail
}

// compareTimes orders changes from old to new.
func compareTimes(a, b *Change) int {
	if c := a.At.Compare(b.At); c != 0 {
		return c
	}
	return cmp.Or(cmp.Compare(a.Index, b.Index), cmp.Compare(a.Count, b.Count),
		cmp.Compare(b.Kind, a.Kind), cmp.Compare(b.Node, a.Node), cmp.Compare(b.ID, a.ID), cmp.Compare(b.Name, a.Name))
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
