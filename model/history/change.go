// Package history records the changes to a server's state, without KV values and secrets.
//
// A Journal is the persistent history.
// It is replicated, and for each change to operator-configured data it holds a Revision with the old and new versions.
// A Log also records frequent changes, such as those to checks and keys, but stores no versions.
// Each server keeps its own Log in memory, because replicating it would make every write larger.
package history

import (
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
)

// Values of Change.Verb.
const (
	Created  = "created"
	Changed  = "changed"
	Deleted  = "deleted"
	Locked   = "locked"
	Unlocked = "unlocked"
)

// Change describes a single change to one object.
type Change struct {
	At    time.Time
	Index uint64
	Kind  Kind
	Verb  string
	ID    string // ID of what changed; for a config entry or a generic object, its kind instead
	Name  string
	// Node and Service name the node and service that the object belongs to, if any.
	Node, Service string
	// From and To are a check's old and new status, or "" where the check does not exist.
	From, To catalog.Status
	Detail   string
	// Accessor is the accessor ID of the token that made the change. It is set only on the server that was the leader at the time.
	Accessor string `cbor:",omitempty"`
	// Lasting is set if the change is also recorded in the Journal.
	Lasting bool `cbor:",omitempty"`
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
	const fixed, machine = 240, 320
	n := fixed + len(c.ID) + len(c.Name) + len(c.Node) + len(c.Service) + len(c.Detail)
	if c.Machine != nil {
		n += machine
	}
	return n
}
