package rpc

import (
	"context"
	"time"
)

// Method describes an operation with request type Req and reply type Resp.
type Method[Req, Resp any] struct {
	Name string // "Noun.Verb", unique
	// Idempotent operations may be retried after an unknown outcome. They are reads, and writes that
	// are safe to repeat even if another write has intervened.
	Idempotent bool
	// Takes is the extra time that a healthy server may need beyond the standard call timeouts.
	Takes time.Duration
	Where Where
}

// Caller performs an operation, either locally or on another server. The in and out arguments
// are the method's *Req and *Resp.
type Caller interface {
	Call(ctx context.Context, method string, in, out any) error
}

// Call invokes m through c and returns the typed reply.
func Call[Req, Resp any](ctx context.Context, c Caller, m Method[Req, Resp], in *Req) (*Resp, error) {
	out := new(Resp)
	if err := c.Call(ctx, m.Name, in, out); err != nil {
		return nil, err
	}
	return out, nil
}

// Consistency specifies how up to date a read must be.
type Consistency uint8

const (
	// Default reads are answered by the leader.
	Default Consistency = iota
	// Consistent reads are answered by the leader after a majority has confirmed its leadership.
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

// Target is embedded in every request. It specifies the destination datacenter ("" means the receiver's local datacenter) and the
// secret of the ACL token.
type Target struct {
	Datacenter string
	Token      string
	// DataID identifies the cluster that originally created a datacenter's ACLs and config entries. If it is set and differs from
	// the receiver's data ID, the request fails. Secondary datacenters set it so that they do not replicate from a primary that has
	// lost its data.
	DataID string `cbor:",omitempty" json:"-"`
}

// ReadOptions is embedded in every read request.
type ReadOptions struct {
	Target
	Consistency Consistency
	// MaxStale limits the time since the answering server last heard from the leader. If it is
	// exceeded, the leader answers instead. Zero means no limit.
	MaxStale time.Duration
	// Cached permits an answer from this agent's memory.
	Cached bool
	// CacheControl limits the age of such an answer. It is never sent.
	CacheControl *CacheControl `cbor:"-" json:"-"`
	// MinIndex > 0 makes the read a blocking query: it returns when the index of its result is
	// greater, or after MaxWait.
	MinIndex uint64
	// IndexOf is the ID of the raft cluster that MinIndex comes from, if known. The leader of a different cluster answers at once
	// instead of blocking. IndexOf has an effect only if DataID is set.
	IndexOf string `cbor:",omitempty" json:"-"`
	// MaxWait is how long a blocking query may wait. Zero means DefaultWait, and the value is
	// capped at the MaxWait constant.
	MaxWait time.Duration
	// Filter is a boolean expression that the items of the result must match.
	Filter string
	// Near sorts the result by round-trip time from this node. The HTTP API resolves "_agent".
	Near string
	// NodeMeta restricts the result to nodes that have all of these metadata pairs.
	NodeMeta map[string]string
}

// The default and maximum wait times for blocking queries, as documented for the HTTP API.
const (
	DefaultWait = 5 * time.Minute
	MaxWait     = 10 * time.Minute
)

// ReadMeta is embedded in the reply to every read.
type ReadMeta struct {
	// Index is the raft index that the result reflects. It is at least 1.
	Index uint64
	// LastContact is the time since the answering server last heard from the leader. It is 0 on
	// the leader.
	LastContact time.Duration
	// KnownLeader reports whether the answering server knows a leader.
	KnownLeader bool
	// Consistency is the mode that was actually used for the read.
	Consistency Consistency
	// NotModified is set if a blocking query reached its time limit.
	NotModified bool
	// Filtered reports that the result omits items that the token may not read.
	Filtered bool
	// FromMemory reports that the calling agent has answered a cached read itself. It is never sent.
	FromMemory bool `cbor:"-" json:"-"`
	// Age is the maximum age of an answer from an agent's memory; 0 means current.
	Age time.Duration
	// DataChecked reports that the server has verified the request's Target.DataID against its own data.
	DataChecked bool `cbor:",omitempty" json:"-"`
	// DataCluster is the ID of the raft cluster that holds the checked data, and DataIndex is its leader's applied index.
	DataCluster string `cbor:",omitempty" json:"-"`
	DataIndex   uint64 `cbor:",omitempty" json:"-"`
	// DataSince is the index at which that leader took over, and DataReign uniquely identifies its term.
	DataSince uint64 `cbor:",omitempty" json:"-"`
	DataReign int64  `cbor:",omitempty" json:"-"`
}

// Meta returns m, so that generic code can reach the ReadMeta that a reply embeds.
func (m *ReadMeta) Meta() *ReadMeta { return m }

// Empty is a request or reply without content.
type Empty struct{}
