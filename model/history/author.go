package history

import (
	"context"
	"sync/atomic"
)

// authorKey is the context key for the accessor ID of a request's token.
type authorKey struct{}

// WithAuthor returns a context in which SetAuthor can record the accessor ID of one request's token.
func WithAuthor(ctx context.Context) context.Context {
	return context.WithValue(ctx, authorKey{}, new(atomic.Pointer[string]))
}

// SetAuthor records the accessor ID of the request's token. Only the first call has an effect, because a request may go on to use
// other tokens.
func SetAuthor(ctx context.Context, accessor string) {
	if p, ok := ctx.Value(authorKey{}).(*atomic.Pointer[string]); ok {
		p.CompareAndSwap(nil, new(accessor))
	}
}

// AuthorOf returns the accessor ID that SetAuthor has noted, or "".
func AuthorOf(ctx context.Context) string {
	if p, ok := ctx.Value(authorKey{}).(*atomic.Pointer[string]); ok && p.Load() != nil {
		return *p.Load()
	}
	return ""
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

// Attribute records which token made the changes of a raft log entry that has just been applied. The token is not in the entry
// itself, so that the log format stays the same.
func (l *Log) Attribute(entry uint64, accessor string) {
	if accessor == "" {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, q := range l.queues {
		for i := len(q.changes) - 1; i >= 0 && q.changes[i].Committed >= entry; i-- {
			if c := q.changes[i]; c.Entry == entry {
				q.changes[i] = c.By(accessor)
			}
		}
	}
}
