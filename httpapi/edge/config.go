package edge

import (
	"time"

	"consul.internal/rpc"
)

// Settings are the settings that handlers use.
type Settings struct {
	// Datacenter and NodeName of this agent.
	Datacenter string
	NodeName   string
	// TranslateWANAddrs replaces addresses in other datacenters by their WAN addresses.
	TranslateWANAddrs bool
	// DiscoveryMaxStale lets any server answer reads without a consistency parameter, if
	// it has heard from the leader within this time; 0 leaves them to the leader.
	DiscoveryMaxStale time.Duration
	// DefaultQueryTime is how long a blocking query without ?wait waits.
	DefaultQueryTime time.Duration
	// MaxQueryTime is the largest ?wait.
	MaxQueryTime time.Duration
	// KVMaxValueSize is the largest value of a key, in bytes.
	KVMaxValueSize int64
	// TxnMaxReqLen is the largest body of a transaction, in bytes. If it is below
	// KVMaxValueSize, that applies.
	TxnMaxReqLen int64
	// ACLs enables access control. The policies are values of its configuration.
	ACLs                            bool
	ACLDefaultPolicy, ACLDownPolicy string
	// DefaultIntention is default_intention_policy.
	DefaultIntention string
}

// Base is embedded in all handlers.
type Base struct {
	// Caller performs operations, on this agent or on a server.
	Caller rpc.Caller
	// Settings returns the current settings.
	Settings func() Settings
	// Guard resolves tokens; nil disables access control.
	Guard Guard
}
