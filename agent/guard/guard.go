// Package guard checks ACL tokens on an agent. It resolves the tokens of requests to the agent's endpoints, and verifies that the
// agent's own tokens have enough permissions. It also logs the requests that the default policy "deny" would refuse.
package guard

import (
	"context"
	"fmt"
	"sync/atomic"

	"consul.internal/acl"
	"consul.internal/agent/tokens"
	"consul.internal/model/catalog"
	"consul.internal/rpc"
)

// Config describes the agent whose requests a Guard checks.
type Config struct {
	Node, Datacenter, PrimaryDatacenter string

	Server           bool
	Branch           bool // the datacenter is a branch, which replicates without a token
	DNS              bool // the agent answers DNS queries
	TokenReplication bool
	Persistent       bool // tokens that are set through the API survive a restart
	// Resolver holds the default policy and the settings of the token caches.
	Resolver      acl.ResolverConfig
	EnrolledToken string // see acl.Review
}

// Resolver resolves token secrets to permissions.
type Resolver interface {
	Principal(ctx context.Context, secret string) (*acl.Principal, error)
	SetDefault(allow bool)
}

type Deps struct {
	Tokens *tokens.Store
	Caller rpc.Caller
	Server Resolver // the server in this process; nil on a client agent
	DryRun *DryRun
	// TokenUses lists the tokens and permissions that the agent's services and checks need.
	TokenUses func() []acl.TokenUse
	// Primary returns the current primary datacenter. It changes when a secondary datacenter is promoted.
	Primary func(context.Context) string
}

// Guard resolves tokens for the HTTP API. Servers use their local state; client agents ask a server.
type Guard struct {
	cfg      Config
	deps     Deps
	recovery *acl.Principal // principal for the recovery token, which is resolved without servers
	others   Resolver
	cache    *acl.Resolver // nil on a server
	blocks   blocks
	allow    atomic.Bool // the default policy is allow
}

// New returns the Guard of an agent with ACLs. The caller must close it.
func New(cfg Config, deps Deps) (*Guard, error) {
	rules, err := acl.Parse(fmt.Sprintf("agent %q { policy = \"write\" }\nnode_prefix \"\" { policy = \"read\" }", cfg.Node))
	if err != nil {
		return nil, fmt.Errorf("acl.tokens.agent_recovery: %w", err)
	}
	g := &Guard{cfg: cfg, deps: deps, others: deps.Server, recovery: &acl.Principal{
		Authorizer: acl.NewAuthorizer(rules, acl.Options{}), Accessor: "agent-recovery:" + cfg.Node,
	}}
	g.blocks.wake = make(chan struct{}, 1)
	g.allow.Store(cfg.Resolver.Options.DefaultAllow)
	if deps.Server != nil {
		return g, nil
	}
	g.cache, err = acl.NewResolver(cfg.Resolver, func(ctx context.Context, secret string) (*acl.Resolution, error) {
		return tokens.Resolve(ctx, deps.Caller, secret, g.cache.Cached(secret))
	})
	if err != nil {
		return nil, err
	}
	g.others = g.cache
	return g, nil
}

// Close ends the lookups that are in progress.
func (g *Guard) Close() error {
	if g.cache == nil {
		return nil
	}
	return g.cache.Close()
}

// Principal returns the permissions of a token. If the default policy is "allow", the principal reports to Deps.DryRun any access
// that "deny" would refuse.
func (g *Guard) Principal(ctx context.Context, secret string) (*acl.Principal, error) {
	if secret != "" && g.deps.Tokens.IsRecovery(secret) {
		return g.recovery, nil
	}
	who, err := g.resolve(ctx, secret)
	if err != nil || !who.DefaultAllow() {
		return who, err
	}
	return who.DryRun(func(p acl.Permission) { g.deps.DryRun.Report(ctx, who.Accessor, p) }), nil
}

// PrincipalIn returns the permissions of a token in the given datacenter, which must exist but need not be reachable.
func (g *Guard) PrincipalIn(ctx context.Context, datacenter, secret string) (*acl.Principal, error) {
	who, err := g.Principal(ctx, secret)
	if err != nil || catalog.EqualFold(datacenter, g.cfg.Datacenter) {
		return who, err
	}
	return who.InRemote(catalog.Fold(datacenter))
}

func (g *Guard) resolve(ctx context.Context, secret string) (*acl.Principal, error) {
	if g.cache == nil {
		return g.others.Principal(ctx, secret)
	}
	g.blocks.await(ctx)
	if err := g.checkBlock(secret); err != nil {
		return nil, err
	}
	return g.cache.Principal(ctx, secret)
}

// Offline returns the permissions that a token has while no server answers. A client agent does not try to reach one.
func (g *Guard) Offline(ctx context.Context, secret string) (*acl.Principal, error) {
	if g.cache == nil {
		return g.others.Principal(acl.NoWait(ctx), secret)
	}
	if err := g.checkBlock(secret); err != nil {
		return nil, err
	}
	return g.cache.Offline(secret)
}

// Expire makes a client agent ask the servers again the next time that the token is used.
func (g *Guard) Expire(secret string) {
	if g.cache != nil {
		g.cache.Expire(secret)
	}
}

// Refused makes a client agent check a token that the servers have refused in a call, so that an outage does not bring it back.
// The refusal alone proves nothing: a write with a local token may have gone on to the primary datacenter.
func (g *Guard) Refused(secret string, blocked bool) {
	switch {
	case g.cache == nil:
	case blocked: // the token stays in the cache, which links its secret to the block
		g.blocks.start()
	default:
		g.cache.Recheck(secret)
	}
}

// Accessor returns the accessor ID of a token, or "" if the token cannot be resolved.
func (g *Guard) Accessor(ctx context.Context, secret string) string {
	who, err := g.Principal(ctx, secret)
	if err != nil {
		return ""
	}
	return who.Accessor
}

// Known returns the rights of a token if this agent has them at hand, and otherwise nil. It does not wait.
func (g *Guard) Known(secret string) *acl.Principal {
	if g.cache != nil {
		return g.cache.LastKnown(secret)
	}
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	who, _ := g.others.Principal(ctx, secret) // nil after an error
	return who
}

// HidesService reports whether the DNS token is known to lack read access to the named service.
func (g *Guard) HidesService(ctx context.Context, name string) bool {
	who, err := g.Principal(ctx, g.deps.Tokens.DNS())
	return err == nil && !who.Authorizer.Allowed(acl.Service, name, acl.Read)
}

// SetDefault changes the default policy.
func (g *Guard) SetDefault(allow bool) {
	g.others.SetDefault(allow)
	g.allow.Store(allow)
}
