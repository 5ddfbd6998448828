// Package history records recent changes to a server's state for the web UI.
//
// The history is kept in memory and is not replicated: each server records when it applied a change.
// It contains no KV values and no secrets.
package history

import (
	"cmp"
	"strings"
	"time"

	"consul.internal/acl"
	"consul.internal/model/catalog"
	"consul.internal/model/configentry"
	"consul.internal/model/kv"
	"consul.internal/model/query"
)

// Kind identifies the type of object that changed.
type Kind string

// Kinds of objects.
const (
	Check    Kind = "check"
	Instance Kind = "instance"
	Node     Kind = "node"
	Key      Kind = "key"
	Session  Kind = "session"
	Config   Kind = "config"
	Query    Kind = "query"
	Token    Kind = "token"
	Policy   Kind = "policy"
	Role     Kind = "role"
)

// Values of Change.Verb.
const (
	Created  = "created"
	Changed  = "changed"
	Deleted  = "deleted"
	Locked   = "locked"
	Unlocked = "unlocked"
)

// maxDetail limits the output of a check in a Change, in bytes.
const maxDetail = 160

// Change describes a single change to one object.
type Change struct {
	At    time.Time
	Index uint64
	Kind  Kind
	Verb  string
	ID    string // the object's ID, or a config entry's kind
	Name  string
	// Node and Service name the node and service that the object belongs to, if any.
	Node, Service string
	// From and To are a check's old and new status, or "" where the check does not exist.
	From, To catalog.Status
	Detail   string
}

// size estimates the memory retained by c, in bytes.
func (c *Change) size() int {
	const fixed = 200
	return fixed + len(c.ID) + len(c.Name) + len(c.Node) + len(c.Service) + len(c.Detail)
}

// describe builds a Change from the old and new versions of a record, one of which may be nil. It
// returns false for changes that are not recorded, such as an update to a check's output.
func describe(before, after any) (Change, bool) {
	c, record := Change{Verb: Changed}, after
	switch {
	case before == nil:
		c.Verb = Created
	case after == nil:
		c.Verb, record = Deleted, before
	}
	switch r := record.(type) {
	case *catalog.Check:
		c.Kind, c.ID, c.Name, c.Node, c.Service = Check, r.CheckID, r.Name, r.Node, r.ServiceName
		if old, ok := before.(*catalog.Check); ok {
			c.From = old.Status
		}
		if after != nil {
			c.To = r.Status
		}
		if c.From != c.To && after != nil && c.To != catalog.Passing {
			text := cmp.Or(r.Output, r.Notes)
			c.Detail = strings.Clone(strings.ToValidUTF8(text[:min(len(text), maxDetail)], ""))
		}
		return c, c.From != c.To
	case *catalog.Instance:
		c.Kind, c.ID, c.Node, c.Service = Instance, r.Service.ID, r.Node.Name, r.Service.Name
	case *catalog.Node:
		c.Kind, c.Name, c.Node = Node, r.Name, r.Name
	case *kv.Entry:
		c.Kind, c.Name = Key, r.Key
		switch old, existed := before.(*kv.Entry); {
		case r.Session != "" && (!existed || old.Session != r.Session):
			c.Verb = Locked
		case existed && old.Session != r.Session:
			c.Verb = Unlocked
		}
	case *kv.Session:
		c.Kind, c.ID, c.Name, c.Node = Session, r.ID, r.Name, r.Node
	case *configentry.Entry:
		c.Kind, c.ID, c.Name = Config, r.Kind, r.Name
	case *query.Query:
		c.Kind, c.ID, c.Name = Query, r.ID, r.Name
		return c, r.Name != "" // an unnamed query's ID is a secret
	case *acl.Token:
		c.Kind, c.ID, c.Name = Token, r.AccessorID, cmp.Or(r.Name, r.Description)
	case *acl.Policy:
		c.Kind, c.ID, c.Name = Policy, r.ID, r.Name
	case *acl.Role:
		c.Kind, c.ID, c.Name = Role, r.ID, r.Name
	default:
		return c, false
	}
	return c, true
}
