// Package backend provides what all handlers of a server share: the table of operations, blocking reads and their consistency
// modes, writes, and forwarding to the primary datacenter.
package backend

import (
	"cmp"
	"context"
	"time"

	"go.uber.org/zap"

	"consul.internal/acl"
	"consul.internal/model/kv"
	"consul.internal/model/roster"
	"consul.internal/rpc"
	"consul.internal/server/authz"
	"consul.internal/store"
	"consul.internal/view"
)

// Backend performs the operations that Handle has registered.
type Backend struct {
	*authz.Authorizer // authorizes each request by its token
	Deps
	Config Config
	// Followed is set only if the Backend answers for a followed Consul cluster; see Following.
	Followed *FollowedCatalog

	guard    Guard
	handlers map[string]handler
}

// Deps are the dependencies of a Backend. All are required; server.Deps documents the fields.
type Deps struct {
	Store         *store.Store
	Log           *zap.Logger
	Remote        rpc.Caller
	Names         Names
	Peers         func() []rpc.Caller
	Datacenters   func() []string
	RemoteServers func() []RemoteServer
	Roster        roster.Source
}

// Guard stops this datacenter from acting as the primary when it may have been replaced or holds the wrong data. Package
// replication implements it.
type Guard interface {
	// CheckData returns an error if the request expects a data ID other than this datacenter's.
	CheckData(rpc.Target) error
	// AwaitFirstExchange delays a write until the remote datacenters have been asked whether a new primary was promoted.
	AwaitFirstExchange(context.Context)
}

// New returns a Backend without handlers. primary resolves the tokens that are not replicated, and is nil if ACLs are disabled.
func New(cfg Config, deps Deps, primary *acl.Resolver) *Backend {
	cfg.SessionTTLMin = cmp.Or(cfg.SessionTTLMin, kv.MinTTL)
	s := &Backend{Config: cfg, Deps: deps, handlers: map[string]handler{}}
	s.Authorizer = authz.New(authz.Config{
		Enabled: cfg.ACL.Enabled, Datacenter: cfg.Datacenter, Initial: cfg.ACL.InitialManagement, WouldDeny: cfg.ACL.WouldDeny,
		Options: acl.Options{DefaultAllow: cfg.ACL.DefaultAllow, KeyListPolicy: cfg.ACL.KeyListPolicy}, IsPrimary: s.IsPrimary,
		Enrolled: cfg.Branches != nil, NewTokens: cfg.ACL.NewTokens,
		TokenReplication: cfg.ACL.TokenReplication, CacheBytes: cfg.ACL.CacheBytes,
	}, deps.Store, primary)
	return s
}

// SetGuard must be called before the first request.
func (s *Backend) SetGuard(g Guard) { s.guard = g }

// Following returns a copy of s, without handlers, that reads the catalog of the followed Consul cluster f.
func (s *Backend) Following(f FollowedCatalog) *Backend {
	there := *s
	there.Config.Datacenter, there.Followed, there.handlers = f.Datacenter, &f, map[string]handler{}
	return &there
}

// Names looks up remote datacenters' services in an in-memory view, like authdns.Source.
type Names interface {
	Service(ctx context.Context, datacenter, name string) (*view.Service, view.State, error)
	Endpoints(ctx context.Context, datacenter, service string) (*view.Service, view.State, error)
	State(ctx context.Context, datacenter string) (view.State, error)
	// Copied is like Service, but reads only a full copy. It returns view.ErrNoCopy without one.
	Copied(datacenter, name string) (*view.Service, view.State, error)
	// Token returns the ACL token with which the view is read.
	Token() string
}

// RetryMin is the initial backoff after a leader task fails.
const RetryMin = time.Second
