package history

import (
	"cmp"
	"context"
	"fmt"
	"sync/atomic"
)

// Author says who made a change. It is stored in the raft log.
type Author struct {
	Via      Via    `cbor:"v,omitempty"`
	Accessor string `cbor:"a,omitempty" json:",omitempty"` // of a token
	Name     string `cbor:"n,omitempty" json:",omitempty"` // of a token or a TSIG key
}

// Via says how a change reached the servers.
type Via string

const (
	ViaToken       Via = "token"
	ViaUpdate      Via = "TSIG key"
	ViaAPI         Via = "API" // a request whose token was not checked, as when ACLs are disabled
	ViaReplication Via = "replication"
	ViaServers     Via = "servers"
)

func (a Author) String() string {
	if name := cmp.Or(a.Name, a.Accessor); name != "" {
		return fmt.Sprintf("%s (%s)", name, a.Via)
	}
	return string(a.Via)
}

type authorKey struct{}

// WithAuthor returns a context in which SetAuthor can record the author of one request.
func WithAuthor(ctx context.Context) context.Context {
	return context.WithValue(ctx, authorKey{}, new(atomic.Pointer[Author]))
}

// SetAuthor records the author of the request. Only the first call has an effect, because a request may go on to use other tokens.
func SetAuthor(ctx context.Context, a Author) {
	if p, ok := ctx.Value(authorKey{}).(*atomic.Pointer[Author]); ok {
		p.CompareAndSwap(nil, new(a))
	}
}

// AuthorOf returns the author of the writes that are made with ctx.
func AuthorOf(ctx context.Context) Author {
	p, isRequest := ctx.Value(authorKey{}).(*atomic.Pointer[Author])
	switch {
	case !isRequest:
		return Author{Via: ViaServers}
	case p.Load() == nil:
		return Author{Via: ViaAPI}
	}
	return *p.Load()
}

// By returns c with Accessor set to the given value. It makes a copy if the value differs, because readers share c.
func (c *Change) By(accessor string) *Change {
	if c.Accessor == accessor {
		return c
	}
	copied := *c
	copied.Accessor = accessor
	return &copied
}

// Attribute records who made the changes of a raft log entry that has just been applied.
// This is needed because only entries with a Stamp contain their author.
func (l *Log) Attribute(entry uint64, author Author) {
	l.removals.attribute(entry, author)
	if author.Accessor == "" {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, q := range l.queues {
		for i := len(q.changes) - 1; i >= 0 && q.changes[i].Committed >= entry; i-- {
			if c := q.changes[i]; c.Entry == entry {
				q.changes[i] = c.By(author.Accessor)
			}
		}
	}
	for i := len(l.unsaved) - 1; i >= 0 && l.unsaved[i].Row != nil && l.unsaved[i].Row.Committed >= entry; i-- {
		if c := l.unsaved[i].Row; c.Entry == entry {
			l.unsaved[i].Row = c.By(author.Accessor)
		}
	}
}
