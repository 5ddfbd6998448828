package server

import (
	"time"

	"consul.internal/configentry"
	"consul.internal/mesh/ca/authority"
)

// Config configures a Server.
type Config struct {
	Datacenter string
	// PrimaryDatacenter stores ACLs and config entries; "" means Datacenter.
	PrimaryDatacenter string
	// ConfigEntries are created by the leader of the primary datacenter if they do not exist.
	ConfigEntries []*configentry.Entry
	// MeshOff refuses the operations of the service mesh.
	MeshOff bool
	// DefaultIntention is default_intention_policy.
	DefaultIntention string
	// RPCHoldTimeout bounds how long a write waits for a majority. Callers wait equally long
	// for a leader.
	RPCHoldTimeout time.Duration
	// DefaultQueryTime and MaxQueryTime are the default and the longest wait of a blocking
	// query.
	DefaultQueryTime time.Duration
	MaxQueryTime     time.Duration
	// SessionTTLMin is the shortest TTL that a new session may have; 0 means kv.MinTTL.
	// Existing sessions keep their TTL.
	SessionTTLMin time.Duration
	// ACL configures access control; the zero value permits everything.
	ACL ACL
	// CA configures the mesh's certificate authority, apart from the fields that are above.
	CA authority.Config
}

const (
	// jitterFraction: a blocking query waits up to 1/16 longer, at random, so that queries that
	// began together do not return together.
	jitterFraction = 16
)
