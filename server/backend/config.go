package backend

import (
	"context"
	"time"

	"consul.internal/acl"
	"consul.internal/mesh/authority"
	"consul.internal/model/configentry"
)

// Config configures a Backend and the handlers that use it.
type Config struct {
	Datacenter string
	// Domain and AltDomain are the domains that the DNS server answers for. Domain defaults to "consul".
	Domain, AltDomain string
	// Node is the name of this server. DataDir is where a former primary saves its unreplicated changes; it defaults to the
	// temporary directory.
	Node, DataDir string
	// PrimaryDatacenter is authoritative for ACLs and config entries. It defaults to Datacenter. Promoting another datacenter
	// overrides this setting.
	PrimaryDatacenter string
	// ConfigEntries are created by the leader of the primary datacenter if they do not exist.
	ConfigEntries []*configentry.Entry
	// Branches returns the names of the branches. It is nil unless this server is enrolled.
	Branches func() map[string]bool
	// NoBranch reports whether a datacenter is known to be no branch. It is set together with Branches.
	NoBranch func(datacenter string) bool
	// MeshOff makes the server reject all service mesh operations.
	MeshOff bool
	// DefaultIntention (default_intention_policy) is "allow" or "deny" for connections that match
	// no intention. If it is empty, the ACL default policy applies.
	DefaultIntention string
	// RPCHoldTimeout limits how long a write waits for a quorum. Callers use the same limit when
	// waiting for a leader.
	RPCHoldTimeout time.Duration
	// DefaultQueryTime and MaxQueryTime are the default and maximum wait times for blocking queries.
	DefaultQueryTime time.Duration
	MaxQueryTime     time.Duration
	// SessionTTLMin is the shortest TTL that a new session may have; 0 means kv.MinTTL.
	// Existing sessions keep their TTL.
	SessionTTLMin time.Duration
	// SessionGrace is how long the sessions of an unresponsive node last. If it is 0, they end when the node is marked critical.
	SessionGrace time.Duration
	// MaxObjects limits the number of prepared queries and, separately, of config entries that requests can create; 0 means
	// 100,000.
	MaxObjects int
	// ACL configures access control; the zero value permits everything.
	ACL ACL
	// CA configures the mesh's certificate authority. Its Disabled, Datacenter and Primary fields
	// are overwritten with the settings above.
	CA authority.Config
}

const (
	// jitterFraction adds a random delay of up to 1/16 to a blocking query's wait, so that queries
	// that start together do not time out together.
	jitterFraction = 16
)

// ACL configures access control.
type ACL struct {
	Enabled      bool
	DefaultAllow bool // initial default policy; SetDefault changes it
	// WouldDeny is optional. It is called for permissions granted only because of DefaultAllow.
	WouldDeny     func(ctx context.Context, accessor string, p acl.Permission)
	KeyListPolicy bool   // listing keys needs the "list" permission
	DownPolicy    string // for display only
	// InitialManagement is the secret of a management token to create; optional.
	InitialManagement string
	// TokenReplication makes a secondary datacenter replicate the primary's global tokens.
	TokenReplication bool
	// CacheBytes is the memory for the compiled rules of stored tokens; optional.
	CacheBytes int
	// ReplicationToken returns the token used for replication requests to the primary.
	ReplicationToken func() string
	// NewTokens returns when this server has learned of a root that replaces the secrets of machines; optional.
	NewTokens func() time.Time
	// TakeReset reads and deletes the reset file, which an operator writes to allow another
	// bootstrap. It returns the index in the file, or 0 if there is no file.
	TakeReset func() uint64
	// AlwaysReset makes even the first bootstrap need the reset file. An enrolled cluster starts with a management token, so it
	// lacks that token only after data loss. Any local user could otherwise take over the cluster at that point.
	AlwaysReset bool
}
