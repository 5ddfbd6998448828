package rpc

import (
	"context"
	"time"
)

// Method is an operation with the types of its request and reply.
type Method[Req, Resp any] struct {
	Name string // "Noun.Verb", unique
	// Idempotent operations may be sent again after an unknown outcome: reads, and changes for
	// which it does not matter whether another change came in between.
	Idempotent bool
	// Takes is how long a healthy server may need, in addition to the time limits of all calls.
	Takes time.Duration
}

// Caller performs an operation, here or on another server. in is a *Req and out a *Resp of the
// method.
type Caller interface {
	Call(ctx context.Context, method string, in, out any) error
}

// Call performs an operation through a caller.
func Call[Req, Resp any](ctx context.Context, c Caller, m Method[Req, Resp], in *Req) (*Resp, error) {
	out := new(Resp)
	if err := c.Call(ctx, m.Name, in, out); err != nil {
		return nil, err
	}
	return out, nil
}

// Consistency is how current a read must be.
type Consistency uint8

const (
	// Default reads are answered by the leader.
	Default Consistency = iota
	// Consistent reads are answered by the leader after a majority has confirmed it.
	Consistent
	// Stale reads are answered by any server, with or without a leader.
	Stale
)

// String returns the value of the header X-Consul-Effective-Consistency.
func (c Consistency) String() string {
	switch c {
	case Consistent:
		return "consistent"
	case Stale:
		return "stale"
	default:
		return "leader"
	}
}

// Target is part of every request: its datacenter, where "" is that of the receiver, and the
// secret of its token.
type Target struct {
	Datacenter string
	Token      string
}

// ReadOptions are part of every read.
type ReadOptions struct {
	Target
	Consistency Consistency
	// MaxStale bounds the time since the answering server's last contact to the leader; beyond
	// it the leader answers. 0 means no bound.
	MaxStale time.Duration
	// Cached permits an answer from this agent's memory.
	Cached bool
	// MinIndex > 0 makes the read a blocking query: it returns when the index of its result is
	// greater, or after MaxWait.
	MinIndex uint64
	// MaxWait bounds a blocking query; 0 means DefaultWait, and the constant MaxWait is the
	// maximum.
	MaxWait time.Duration
	// Filter is a boolean expression that the items of the result must match.
	Filter string
	// Near sorts the result by round-trip time from this node. The HTTP API resolves "_agent".
	Near string
	// NodeMeta selects items of nodes with all these pairs of metadata.
	NodeMeta map[string]string
}

// Waits of blocking queries, as documented for the HTTP API.
const (
	DefaultWait = 5 * time.Minute
	MaxWait     = 10 * time.Minute
)

// ReadMeta is part of every read's reply.
type ReadMeta struct {
	// Index is the index of the result; at least 1.
	Index uint64
	// LastContact is the time since the answering server's last contact to the leader; 0 on the
	// leader.
	LastContact time.Duration
	// KnownLeader reports whether the answering server knows a leader.
	KnownLeader bool
	// Consistency is the one that was applied.
	Consistency Consistency
	// NotModified is set if a blocking query reached its time limit.
	NotModified bool
	// Filtered reports that the result leaves out items that the token may not read.
	Filtered bool
	// Age is the maximum age of an answer from an agent's memory; 0 means current.
	Age time.Duration
}

// Empty is a request or reply without content.
type Empty struct{}
