package authz

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-memdb"

	"consul.internal/acl"
	"consul.internal/internal/cpu"
	"consul.internal/internal/deadline"
	"consul.internal/internal/fault"
	"consul.internal/internal/lru"
	"consul.internal/model/history"
	"consul.internal/rpc"
	"consul.internal/store"
	"consul.internal/store/state"
	"consul.internal/view"
)

const (
	// expiryCheck is how often WatchACLs looks for expired tokens. A subscription must end within
	// a second of its token's expiry.
	expiryCheck = 500 * time.Millisecond
	// maxExpired limits how many expired tokens WatchACLs counts. The leader deletes them before
	// more accumulate.
	maxExpired = 500
	// initialWait bounds the wait for the first leader to create the initial management token. It
	// is longer than an election on a busy machine and shorter than most client timeouts.
	initialWait = 5 * time.Second
)

type Config struct {
	acl.Options
	Enabled    bool
	Enrolled   bool // the server has identity_dir
	Datacenter string
	// TokenReplication is acl.enable_token_replication.
	TokenReplication bool
	// CacheBytes is the memory for the compiled rules of tokens; default acl.DefaultCacheBytes.
	CacheBytes int
	// NewTokens returns when this server has learned of a root that replaces the secrets of machines; optional.
	NewTokens func() time.Time
	// Initial is the secret of the token that the first leader creates; optional.
	Initial string
	// IsPrimary reports whether the local datacenter is the primary. The primary never looks up tokens in another datacenter.
	IsPrimary func() bool
	// WouldDeny is called for each granted permission that default_policy "deny" would refuse. It may be nil.
	WouldDeny func(ctx context.Context, accessor string, p acl.Permission)
}

// Authorizer resolves tokens to rules using the server's current state.
type Authorizer struct {
	cfg          Config
	store        *store.Store
	primary      *acl.Resolver // optional; nil if the state has all tokens
	compiler     acl.Compiler
	cache        identityCache
	remote       rulesCache // rules compiled for remote datacenters
	policy       atomic.Pointer[defaultPolicy]
	unrestricted *acl.Principal // used when ACLs are disabled; immutable
}

// New returns an Authorizer backed by s. If primary is not nil, it is used to resolve tokens that
// are not in the local state.
func New(cfg Config, s *store.Store, primary *acl.Resolver) *Authorizer {
	r := &Authorizer{cfg: cfg, store: s, primary: primary, unrestricted: acl.Unguarded()}
	budget := cmp.Or(cfg.CacheBytes, acl.DefaultCacheBytes)
	r.cache.budget, r.remote.rules = budget, lru.New[*acl.Authorizer](budget/2)
	r.policy.Store(&defaultPolicy{cfg.DefaultAllow, make(chan struct{})})
	return r
}

// asksPrimary reports whether unknown tokens are looked up in the primary datacenter.
func (r *Authorizer) asksPrimary() bool {
	return r.primary != nil && !r.cfg.IsPrimary()
}

// awaitsBootstrap reports whether ACLs still need to be bootstrapped. It is false after a promotion, because the new primary
// already has replicated tokens.
func (r *Authorizer) awaitsBootstrap(now state.ACLs) bool {
	return now.Bootstrapped() == 0 && r.store.State().Promotion(nil) == nil
}

// Identity is a token together with its compiled rules.
type Identity struct {
	Token *acl.Token
	Auth  *acl.Authorizer
	Rules string // fingerprint of Auth's rules

	policies []*acl.Policy // includes policies that apply only in other datacenters
	remote   *acl.RemoteRights
}

func (b *Identity) principal() *acl.Principal {
	return &acl.Principal{
		Authorizer: b.Auth, Accessor: b.Token.AccessorID, Name: b.Token.Name, Ends: b.Token.ExpirationTime, Rules: b.Rules, Remote: b.remote,
	}
}

// Authenticate resolves a token secret to its Identity. Token deletion, expiry and updates take
// effect immediately.
func (r *Authorizer) Authenticate(ctx context.Context, secret string) (*Identity, error) {
	if secret == "" {
		secret = acl.AnonymousSecret
	}
	now := r.store.State().ACLs(nil)
	stamp := r.version(now)
	b := r.cache.get(now, stamp, secret)
	if b == nil {
		token := now.TokenBySecret(secret)
		if token == nil && secret == r.cfg.Initial && !r.asksPrimary() && r.awaitsBootstrap(now) {
			r.awaitBootstrap(ctx)
			now = r.store.State().ACLs(nil)
			stamp, token = r.version(now), now.TokenBySecret(secret)
		}
		switch {
		case token == nil && r.asksPrimary():
			return r.authenticateAtPrimary(ctx, secret)
		case token == nil && r.store.AwaitsData():
			return nil, fault.Newf(fault.NoLeader, "No cluster leader")
		case token == nil && secret == acl.AnonymousSecret:
			token = acl.Anonymous()
		case token == nil && r.awaitsBootstrap(now): // clients match this text
			return nil, fault.Because(fault.NotBootstrapped, fault.Newf(fault.Denied,
				"ACL system must be bootstrapped before making any requests that require authorization: ACL not found"))
		case token == nil:
			return nil, acl.ErrNoToken()
		}
		if err := r.blockedIn(now, token.AccessorID); err != nil {
			return nil, err
		}
		grants := token.Grants(now)
		auth, rules, err := r.compiler.Compile(grants, r.cfg.Datacenter, r.cfg.Options)
		if err != nil {
			return nil, fault.Newf(fault.Denied,
				"could not evaluate the rules of the token with AccessorID '%s': %w", token.AccessorID, err)
		}
		said := &acl.Resolution{Accessor: token.AccessorID, Policies: grants.Policies, Global: !token.Local}
		remote := acl.NewRemoteRights(secret, said, r.cfg.Options)
		b = &Identity{token, auth.WithDefault(stamp.policy.allow), rules, grants.Policies, remote}
		r.cache.put(now, stamp, secret, b)
		cpu.Pace(ctx) // a crowd may have waited for the compiler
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
		_ = now.TokenIndex() // called only to add the tokens to ws
		if now.Bootstrapped() != 0 || ws.WatchCtx(ctx) != nil {
			return
		}
	}
}

// UntilStored returns the context for a lookup at the primary datacenter. It ends when this server's state gets the token: a new one can
// reach a follower just after its first use, and the primary may take seconds to say that it does not know a local one.
func (r *Authorizer) UntilStored(ctx context.Context, secret string) (_ context.Context, stop func()) {
	if r.primary.Cached(secret) != nil {
		return ctx, func() {}
	}
	ctx, cancel := context.WithCancel(ctx)
	var watcher sync.WaitGroup
	watcher.Go(func() {
		defer cancel()
		for {
			ws := memdb.NewWatchSet()
			now := r.store.State().ACLs(ws)
			_ = now.TokenIndex() // called only to add the tokens to ws
			if now.TokenBySecret(secret) != nil || ws.WatchCtx(ctx) != nil {
				return
			}
		}
	})
	return ctx, func() {
		cancel()
		watcher.Wait()
	}
}

// authenticateAtPrimary asks the primary datacenter to resolve a secret that is not stored locally.
func (r *Authorizer) authenticateAtPrimary(ctx context.Context, secret string) (*Identity, error) {
	if err := r.Blocked(secret); err != nil {
		return nil, err
	}
	asking, stop := r.UntilStored(deadline.Detach(ctx), secret) // Principal has its own timeout
	b, err := r.primary.Principal(asking, secret)
	if stop(); r.Stores(secret) {
		return r.Authenticate(ctx, secret)
	}
	// The reply may have revealed a blocked accessor ID.
	if err := cmp.Or(r.Blocked(secret), r.PrimaryVerdict(err)); err != nil {
		return nil, err
	}
	token := &acl.Token{AccessorID: b.Accessor, SecretID: secret, Name: b.Name, ExpirationTime: b.Ends}
	return &Identity{token, b.Authorizer, b.Rules, b.Policies(), b.Remote}, nil
}

// PrimaryVerdict returns the error for a secret that the primary datacenter has resolved with err. The primary does not know local tokens,
// so its refusal proves nothing until this server has its own data.
func (r *Authorizer) PrimaryVerdict(err error) error {
	if errors.Is(err, fault.UnknownToken) && r.store.AwaitsData() {
		return fault.Newf(fault.NoLeader, "No cluster leader")
	}
	return err
}

// Principal resolves a token secret for this agent's DNS and HTTP servers.
func (r *Authorizer) Principal(ctx context.Context, secret string) (*acl.Principal, error) {
	if r.cfg.Enrolled && acl.IsAlias(secret) { // only a hub may send one
		return nil, acl.ErrNoToken()
	}
	b, err := r.Authenticate(ctx, secret)
	if err != nil {
		return nil, err
	}
	return b.principal(), nil
}

// trustKey is the context key set by Trusted.
type trustKey struct{}

// Trusted marks ctx as an internal request that skips token checks. The mark is never propagated
// outside this process.
func Trusted(ctx context.Context) context.Context { return context.WithValue(ctx, trustKey{}, true) }

// Filter returns a Filter for t.Token, or an error if the token is unknown. If ACLs are disabled,
// the Filter allows everything.
func (r *Authorizer) Filter(ctx context.Context, t rpc.Target) (*Filter, error) {
	if trusted, _ := ctx.Value(trustKey{}).(bool); trusted || !r.cfg.Enabled {
		return &Filter{Principal: r.unrestricted}, nil
	}
	b, err := r.Authenticate(ctx, t.Token)
	if err != nil {
		return nil, err
	}
	history.SetAuthor(ctx, b.Token.Author())
	who := b.principal()
	if r.cfg.WouldDeny != nil && who.DefaultAllow() {
		who = who.DryRun(func(p acl.Permission) { r.cfg.WouldDeny(ctx, b.Token.AccessorID, p) })
	}
	return &Filter{Principal: who}, nil
}

// Authorize returns an error if t.Token lacks the given permission.
func (r *Authorizer) Authorize(ctx context.Context, t rpc.Target, what acl.Resource, name string, want acl.Access) error {
	v, err := r.Filter(ctx, t)
	if err != nil {
		return err
	}
	return v.Need(what, name, want)
}

// ChangeAuthorizer returns an authorizer for writes made with t.Token. Only the leader authorizes
// writes, because followers may not have the latest rules.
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

// AuthorizeWrite returns an error if t.Token lacks write access to the named resource. Like
// ChangeAuthorizer, it works only on the leader.
func (r *Authorizer) AuthorizeWrite(ctx context.Context, t rpc.Target, what acl.Resource, name string) error {
	v, err := r.ChangeAuthorizer(ctx, t)
	if err != nil {
		return err
	}
	return v.Need(what, name, acl.Write)
}

// NameFilter returns a filter for the local names that a token may read.
func (r *Authorizer) NameFilter(ctx context.Context, secret string) (view.Filter, error) {
	if !r.cfg.Enabled {
		return view.Filter{}, nil
	}
	if r.store.AwaitsData() { // the primary may be down, and does not know local tokens
		return view.Filter{}, fault.Newf(fault.NoLeader, "No cluster leader")
	}
	b, err := r.Authenticate(ctx, secret)
	if err != nil {
		return view.Filter{}, err
	}
	if err := Unchecked(b.Auth, b.Rules); err != nil {
		return view.Filter{}, err
	}
	return nameFilter(b.Auth, b.Rules, secret == "" || secret == acl.AnonymousSecret), nil
}

// WatchACLs calls two callbacks until ctx is done. Both run at the start, and whenever permissions change or a token expires.
// The callback named often also runs after each new token and twice a second. It thus covers permissions that change without a
// raft log entry. The callback named changed gets the cached results of the primary datacenter; see acl.Rechecking.
func (r *Authorizer) WatchACLs(ctx context.Context, changed, often func(context.Context)) {
	if !r.cfg.Enabled {
		return
	}
	var last version
	var lastPrimary <-chan struct{}
	lastExpired, changedAt := -1, time.Now()
	for ctx.Err() == nil {
		ws := memdb.NewWatchSet()
		now := r.store.State().ACLs(ws)
		stamp, expired := r.version(now), len(now.Expired(time.Now(), maxExpired))
		ws.Add(stamp.policy.replaced)
		_ = now.TokenIndex() // also wake on new tokens: this agent may be waiting for its own token to be created
		// Tokens resolved by the primary change without a local log entry.
		var stale bool
		if r.asksPrimary() {
			primary := r.primary.Changed()
			ws.Add(primary)
			stale = primary != lastPrimary || time.Since(changedAt) >= max(r.primary.RecheckInterval(), expiryCheck)
			lastPrimary = primary
		}
		if stamp != last || expired != lastExpired || stale {
			last, lastExpired, changedAt = stamp, expired, time.Now()
			r.forgetGone()
			changed(acl.Rechecking(ctx))
		}
		often(ctx)
		wait, cancel := context.WithTimeout(ctx, expiryCheck)
		_ = ws.WatchCtx(wait) // recheck after either a change or the timeout
		cancel()
	}
}
