package authz

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/rpc"
	"consul.internal/store"
	"consul.internal/store/state"
	"consul.internal/view"
	"github.com/hashicorp/go-memdb"
)

const (
	// maxIdentities bounds the cache of identities. It is far more than the tokens in use at
	// once.
	maxIdentities = 4096
	// expiryCheck is how often WatchACLs looks for expired tokens: subscriptions must end
	// within a second after their token.
	expiryCheck = 500 * time.Millisecond
	// maxExpired bounds that search. The leader deletes expired tokens before there are more.
	maxExpired = 500
	// initialWait bounds the wait for the first leader to create its token: longer than an
	// election on a busy machine, and shorter than most clients wait.
	initialWait = 5 * time.Second
)

// Config configures an Authorizer.
type Config struct {
	acl.Options
	Enabled    bool
	Datacenter string
	// Initial is the secret of the token that the first leader creates; optional.
	Initial string
	// WouldDeny receives what a request may do only by the default policy allow; optional.
	WouldDeny func(ctx context.Context, accessor string, p acl.Permission)
}

// Authorizer resolves tokens to rules, by the current state.
type Authorizer struct {
	cfg          Config
	store        *store.Store
	primary      *acl.Resolver // optional; nil if the state has all tokens
	cache        identityCache
	remote       identityCache // rules in remote datacenters, by their fingerprint
	policy       atomic.Pointer[defaultPolicy]
	unrestricted *acl.Principal // used without ACLs; never changed
}

// New returns an Authorizer. primary resolves the tokens that the state does not have; it may
// be nil.
func New(cfg Config, s *store.Store, primary *acl.Resolver) *Authorizer {
	r := &Authorizer{cfg: cfg, store: s, primary: primary, unrestricted: acl.Unguarded()}
	r.policy.Store(&defaultPolicy{cfg.DefaultAllow, make(chan struct{})})
	return r
}

// Identity is a token with its rules.
type Identity struct {
	Token *acl.Token
	Auth  *acl.Authorizer
	Rules string // fingerprint of the rules of Auth

	policies []*acl.Policy // of all datacenters
}

func (b *Identity) principal() *acl.Principal {
	return &acl.Principal{Authorizer: b.Auth, Accessor: b.Token.AccessorID, Ends: b.Token.ExpirationTime, Rules: b.Rules}
}

// version identifies everything that rights depend on.
type version struct {
	acls   state.ACLStamp
	policy *defaultPolicy
}

func (r *Authorizer) version(now state.ACLs) version { return version{now.Stamp(), r.policy.Load()} }

// identityCache has the identities that were resolved from one version of the ACLs.
type identityCache struct {
	mu         sync.Mutex
	stamp      version
	identities map[string]*Identity // by secret
}

func (c *identityCache) get(stamp version, secret string) *Identity {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.stamp != stamp {
		return nil
	}
	return c.identities[secret]
}

func (c *identityCache) put(stamp version, secret string, b *Identity) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if stamp != c.stamp || c.identities == nil {
		c.stamp, c.identities = stamp, map[string]*Identity{}
	}
	if len(c.identities) >= maxIdentities {
		for old := range c.identities { // remove any eighth of them, so that the next calls need not
			if delete(c.identities, old); len(c.identities) <= maxIdentities*7/8 {
				break
			}
		}
	}
	c.identities[secret] = b
}

// Authenticate returns the identity of a secret. It reflects deleted, expired and changed
// tokens at once.
func (r *Authorizer) Authenticate(ctx context.Context, secret string) (*Identity, error) {
	if secret == "" {
		secret = acl.AnonymousSecret
	}
	now := r.store.State().ACLs(nil)
	stamp := r.version(now)
	b := r.cache.get(stamp, secret)
	if b == nil {
		token := now.TokenBySecret(secret)
		if token == nil && secret == r.cfg.Initial && r.primary == nil && now.Bootstrapped() == 0 {
			r.awaitBootstrap(ctx)
			now = r.store.State().ACLs(nil)
			stamp, token = r.version(now), now.TokenBySecret(secret)
		}
		switch {
		case token == nil && r.primary != nil:
			return r.authenticateAtPrimary(secret)
		case token == nil && secret == acl.AnonymousSecret:
			token = acl.Anonymous()
		case token == nil && now.Bootstrapped() == 0: // clients match this text
			return nil, fault.Newf(fault.Denied, "ACL system must be bootstrapped before making any requests that require authorization: ACL not found")
		case token == nil:
			return nil, acl.ErrNoToken()
		}
		grants := token.Grants(now)
		auth, err := grants.Authorizer(r.cfg.Datacenter, r.cfg.Options)
		if err != nil {
			return nil, fault.Newf(fault.Denied, "could not evaluate the rules of the token with AccessorID '%s': %w", token.AccessorID, err)
		}
		b = &Identity{token, auth.WithDefault(stamp.policy.allow), grants.Fingerprint(r.cfg.Datacenter), grants.Policies}
		r.cache.put(stamp, secret, b)
	}
	if b.Token.Expired(time.Now()) {
		return nil, acl.ErrNoToken()
	}
	return b, nil
}

// awaitBootstrap waits until the first leader has created the initial management token.
// Clients use that token as soon as they see a leader.
func (r *Authorizer) awaitBootstrap(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, initialWait)
	defer cancel()
	for {
		ws := memdb.NewWatchSet()
		now := r.store.State().ACLs(ws)
		_ = now.TokenIndex() // watched
		if now.Bootstrapped() != 0 || ws.WatchCtx(ctx) != nil {
			return
		}
	}
}

// authenticateAtPrimary returns the identity of a secret that only the primary datacenter has.
func (r *Authorizer) authenticateAtPrimary(secret string) (*Identity, error) {
	b, err := r.primary.Principal(context.Background(), secret) // Principal has its own timeout
	if err != nil {
		return nil, err
	}
	return &Identity{&acl.Token{AccessorID: b.Accessor, SecretID: secret, ExpirationTime: b.Ends}, b.Authorizer, b.Rules, b.Policies()}, nil
}

// Principal returns the principal of a secret, for the DNS and HTTP servers of this agent.
func (r *Authorizer) Principal(ctx context.Context, secret string) (*acl.Principal, error) {
	b, err := r.Authenticate(ctx, secret)
	if err != nil {
		return nil, err
	}
	return b.principal(), nil
}

// trustKey is the context key of Trusted.
type trustKey struct{}

// Trusted marks ctx as belonging to this process itself, so that no token is checked. The mark
// cannot leave the process.
func Trusted(ctx context.Context) context.Context { return context.WithValue(ctx, trustKey{}, true) }

// Filter returns the rules of the target's token, or an error for an unknown token. Without
// ACLs everything is permitted.
func (r *Authorizer) Filter(ctx context.Context, t rpc.Target) (*Filter, error) {
	if trusted, _ := ctx.Value(trustKey{}).(bool); trusted || !r.cfg.Enabled {
		return &Filter{Principal: r.unrestricted}, nil
	}
	b, err := r.Authenticate(ctx, t.Token)
	if err != nil {
		return nil, err
	}
	who := b.principal()
	if r.cfg.WouldDeny != nil && who.DefaultAllow() {
		who = who.DryRun(func(p acl.Permission) { r.cfg.WouldDeny(ctx, b.Token.AccessorID, p) })
	}
	return &Filter{Principal: who}, nil
}

// Authorize returns an error if the target's token lacks a permission.
func (r *Authorizer) Authorize(ctx context.Context, t rpc.Target, what acl.Resource, name string, want acl.Access) error {
	v, err := r.Filter(ctx, t)
	if err != nil {
		return err
	}
	return v.Need(what, name, want)
}

// ChangeAuthorizer returns the authorizer for a change by the target's token. Only the leader
// authorizes changes: other servers may not have the newest rules yet.
func (r *Authorizer) ChangeAuthorizer(ctx context.Context, t rpc.Target) (ChangeAuthorizer, error) {
	switch {
	case !r.cfg.Enabled || r.store.IsLeader():
	case r.store.LeaderID() == "":
		return ChangeAuthorizer{}, fault.Newf(fault.NoLeader, "No cluster leader")
	default:
		return ChangeAuthorizer{}, fault.Newf(fault.NotLeader, "this server is not the leader, which authorizes writes; try again")
	}
	v, err := r.Filter(ctx, t)
	return r.NewChangeAuthorizer(v), err
}

// NewChangeAuthorizer returns an authorizer for changes to the current state.
func (r *Authorizer) NewChangeAuthorizer(v *Filter) ChangeAuthorizer {
	return ChangeAuthorizer{v, r.store.State(), r.cfg.KeyListPolicy}
}

// AuthorizeWrite returns an error if the target's token may not make a change. Like
// ChangeAuthorizer, it works only on the leader.
func (r *Authorizer) AuthorizeWrite(ctx context.Context, t rpc.Target, what acl.Resource, name string) error {
	v, err := r.ChangeAuthorizer(ctx, t)
	if err != nil {
		return err
	}
	return v.Need(what, name, acl.Write)
}

// NameFilter returns which names of this datacenter a secret may read. It is a view.FilterFunc.
func (r *Authorizer) NameFilter(ctx context.Context, secret string) (view.Filter, error) {
	if !r.cfg.Enabled {
		return view.Filter{}, nil
	}
	b, err := r.Authenticate(ctx, secret)
	if err != nil {
		return view.Filter{}, err
	}
	return nameFilter(b.Auth, b.Rules), nil
}

// WatchACLs calls changed at once and after every change of what tokens may do, including their
// expiry, until ctx ends. It calls often after each change, after each new token, and twice a
// second, for rights that change without a log entry.
func (r *Authorizer) WatchACLs(ctx context.Context, changed, often func(context.Context)) {
	if !r.cfg.Enabled {
		return
	}
	var last version
	lastExpired, changedAt := -1, time.Now()
	for ctx.Err() == nil {
		ws := memdb.NewWatchSet()
		now := r.store.State().ACLs(ws)
		stamp, expired := r.version(now), len(now.Expired(time.Now(), maxExpired))
		ws.Add(stamp.policy.replaced)
		_ = now.TokenIndex() // watched: a new token may be the one that this agent waits for
		// Changes of tokens at the primary are not in the log, so they are resolved again after their TTL.
		stale := r.primary != nil && time.Since(changedAt) >= max(r.primary.TTL(), expiryCheck)
		if stamp != last || expired != lastExpired || stale {
			last, lastExpired, changedAt = stamp, expired, time.Now()
			changed(ctx)
		}
		often(ctx)
		wait, cancel := context.WithTimeout(ctx, expiryCheck)
		_ = ws.WatchCtx(wait) // changed or timed out: look again
		cancel()
	}
}
