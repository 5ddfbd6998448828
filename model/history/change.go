// Package history records recent changes to a server's state for the web UI.
//
// The history is kept in memory and is not replicated: each server records when it applied a change.
// Log entries have no times, and a replicated table would make every write larger.
// The history contains no KV values and no secrets.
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
	// Entry is the raft index of the log entry that made the change, or 0 if unknown. Committed is the index of the last log entry
	// in the same transaction.
	Entry, Committed uint64 `cbor:"-" json:"-"`
}

// size estimates the memory retained by c, in bytes.
func (c *Change) size() int {
	const fixed = 232
	return fixed + len(c.ID) + len(c.Name) + len(c.Node) + len(c.Service) + len(c.Detail)
}
