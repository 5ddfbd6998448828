package edge

import (
	"context"
	"sync"
	"time"

	"consul.internal/acl"
	"consul.internal/internal/memory"
	"consul.internal/rpc"
)

// Settings is the part of the agent's configuration that HTTP handlers use.
type Settings struct {
	// Datacenter and NodeName identify this agent.
	Datacenter string
	NodeName   string
	// TranslateWANAddrs makes responses use WAN addresses for remote datacenters.
	TranslateWANAddrs bool
	// DiscoveryMaxStale applies to reads that specify no consistency mode. Any server may answer such a read if its last contact
	// with the leader is within this duration. Zero sends these reads to the leader.
	DiscoveryMaxStale time.Duration
	// DefaultQueryTime is the timeout for blocking queries that do not specify ?wait.
	DefaultQueryTime time.Duration
	// MaxQueryTime caps the ?wait duration of a blocking query.
	MaxQueryTime time.Duration
	// KVMaxValueSize is the maximum size of a KV value, in bytes.
	KVMaxValueSize int64
	// TxnMaxReqLen is the maximum size of a transaction body, in bytes. The effective limit is
	// never less than KVMaxValueSize.
	TxnMaxReqLen int64
	// ACLs enables access control. The next two fields mirror acl.default_policy and
	// acl.down_policy.
	ACLs                            bool
	ACLDefaultPolicy, ACLDownPolicy string
	// DefaultIntention is the action for connections that match no intention: "allow", "deny",
	// or "" if default_intention_policy is unset.
	DefaultIntention string
}

// Base holds the dependencies shared by all handlers, which embed it.
type Base struct {
	// Caller executes RPCs, either locally or on a server.
	Caller rpc.Caller
	// Settings returns the current settings.
	Settings func() Settings
	// Guard resolves tokens; nil disables access control.
	Guard Guard
	// ReviewTokens checks the permissions of the agent's own tokens; nil without ACLs.
	ReviewTokens func(context.Context) (*acl.Review, error)
	// Memory admits the large responses. It is optional.
	Memory *memory.Replies

	compressors sync.Pool // of *gzip.Writer
}

// DefaultAllow reports whether acl.default_policy is allow, or ACLs are off.
func (s Settings) DefaultAllow() bool { return s.ACLDefaultPolicy != "deny" }
