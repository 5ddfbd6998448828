package acl

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"consul.internal/internal/fault"
)

const (
	// maxCached is the maximum number of cached tokens, and also of cached unknown secrets. The
	// clients of one agent use far fewer.
	maxCached = 4096
	// fetchTimeout is the time limit for a request to the servers. It is longer than an
	// election.
	fetchTimeout = 10 * time.Second
	// unknownTTL caps how long an unknown secret is cached. It is short so that a new token soon
	// works on every agent.
	unknownTTL = time.Second
	// downPause is how long cached results are reused after a failed lookup. It keeps most requests
	// on an isolated agent from blocking, yet lets the agent notice quickly when the servers return.
	downPause = 2 * time.Second
)

// Down policies: what is allowed while no server can be reached.
const (
	DownAllow  = "allow"        // allow everything
	DownDeny   = "deny"         // deny everything
	DownExtend = "extend-cache" // use the cached result, even if expired, or else the default policy
	DownAsync  = "async-cache"  // like DownExtend, but also refreshes expired results in the background
)

// Resolution is the result of looking up a token secret on the servers.
type Resolution struct {
	Accessor string
	Ends     *time.Time
	Policies []*Policy
	Global   bool   `cbor:",omitempty"`                   // the token is valid in all datacenters; release 0.2.0 never sets this field
	Name     string `cbor:",omitempty" json:",omitempty"` // the token's; release 0.6.0 never sets it
}

type ResolverConfig struct {
	Options
	Datacenter string
	TTL        time.Duration // lifetime of cached results
	DownPolicy string        // default DownExtend
}

// Ask fetches a token's policies from the servers. An error of kind Denied or NotFound means
// that the secret is unknown; any other error means that no server could be reached.
type Ask func(ctx context.Context, secret string) (*Resolution, error)

// Resolver maps token secrets to principals and caches the results. It is safe for concurrent use.
type Resolver struct {
	cfg      ResolverConfig
	fetch    Ask
	compiler Compiler

	ctx    context.Context
	cancel context.CancelFunc
	wg     sync.WaitGroup

	mu       sync.Mutex
	allow    bool // current default policy; cfg holds only the initial value
	closed   bool
	failedAt time.Time               // time of the last failed request; zero after a success
	tokens   map[string]*cachedToken // by secret
	unknown  map[string]time.Time    // unknown secrets, with the time of the reply
	lookups  map[string]*lookup
}

type cachedToken struct {
	principal *Principal
	at        time.Time
}

// lookup is a request to the servers, shared by all callers for the same secret.
type lookup struct {
	done      chan struct{}
	principal *Principal
	err       error
}

// NewResolver returns a Resolver that calls ask on a cache miss. The caller must close it.
func NewResolver(cfg ResolverConfig, ask Ask) (*Resolver, error) {
	switch cfg.DownPolicy {
	case "":
		cfg.DownPolicy = DownExtend
	case DownAllow, DownDeny, DownExtend, DownAsync:
	default:
		return nil, fmt.Errorf("unknown acl.down_policy %q: use allow, deny, extend-cache or async-cache", cfg.DownPolicy)
	}
	r := &Resolver{
		cfg: cfg, allow: cfg.DefaultAllow, fetch: ask, tokens: map[string]*cachedToken{},
		unknown: map[string]time.Time{}, lookups: map[string]*lookup{},
	}
	r.ctx, r.cancel = context.WithCancel(context.Background())
	return r, nil
}

// TTL returns the lifetime of cached results.
func (r *Resolver) TTL() time.Duration { return r.cfg.TTL }

// SetDefault changes the default policy. Cached tokens are updated rather than dropped, since
// the servers may be unreachable.
func (r *Resolver) SetDefault(allow bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.allow = allow
	for secret, old := range r.tokens {
		next := *old.principal
		next.Authorizer = next.WithDefault(allow)
		r.tokens[secret] = &cachedToken{&next, old.at}
	}
}

// Close cancels requests to the servers. It can be called more than once.
func (r *Resolver) Close() error {
	r.mu.Lock()
	r.closed = true
	r.mu.Unlock()
	r.cancel()
	r.wg.Wait()
	return nil
}

type noWaitKey struct{}

// NoWait marks a request that cannot wait for the servers, such as a DNS query. For such a request:
//   - Under DownExtend, a cached token that expired less than two TTLs ago is used and refreshed in the background.
//   - An uncached token fails immediately if a request to the servers has just failed.
func NoWait(ctx context.Context) context.Context { return context.WithValue(ctx, noWaitKey{}, true) }

// Principal returns the principal for a secret; "" is the anonymous token. If the secret is
// unknown, the error is ErrNoToken.
func (r *Resolver) Principal(ctx context.Context, secret string) (*Principal, error) {
	if secret == "" {
		secret = AnonymousSecret
	}
	now := time.Now()
	r.mu.Lock()
	old := r.tokens[secret]
	var at0 time.Time
	if old != nil {
		at0 = old.at
	}
	at, none := r.unknown[secret]
	silent := now.Sub(r.failedAt) < min(r.cfg.TTL, downPause)
	down := now.Sub(r.failedAt) < 2*downPause
	r.mu.Unlock()
	switch {
	case none && now.Sub(at) < min(r.cfg.TTL, unknownTTL):
		return nil, ErrNoToken()
	case old != nil && now.Sub(at0) < r.cfg.TTL:
		return current(old.principal, now)
	case old != nil && silent: // a lookup has just failed, so apply the down policy without waiting
		r.mu.Lock()
		defer r.mu.Unlock()
		return current(r.fallback(old), now)
	}
	f := r.ask(secret)
	noWait := ctx.Value(noWaitKey{}) != nil && r.UsesExpired() && now.Sub(at0) < 3*r.cfg.TTL
	if old != nil && (r.cfg.DownPolicy == DownAsync || noWait) {
		return current(old.principal, now)
	}
	if old == nil && down && ctx.Value(noWaitKey{}) != nil {
		return nil, fault.Newf(fault.Unavailable, "the ACL token cannot be checked: the servers that know it do not answer")
	}
	select {
	case <-f.done:
	case <-ctx.Done():
		return nil, fault.With(fault.Unavailable, context.Cause(ctx))
	}
	if f.err != nil {
		return nil, f.err
	}
	return current(f.principal, time.Now())
}

// Expire forces the next request with the given secret to query the servers. The cached permissions are kept for the down policy.
func (r *Resolver) Expire(secret string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if t, limit := r.tokens[secret], time.Now().Add(-r.cfg.TTL); t != nil && t.at.After(limit) {
		t.at = limit
	}
}

// Recheck looks a cached token up again, without waiting for the result.
func (r *Resolver) Recheck(secret string) {
	if secret != "" && r.Cached(secret) != nil {
		r.Expire(secret)
		r.ask(secret)
	}
}

// Resolved returns the servers' last reply for secret, for callers that evaluate the policies
// themselves. It returns an error if no such reply is available.
func (r *Resolver) Resolved(ctx context.Context, secret string) (*Resolution, error) {
	b, err := r.Principal(ctx, secret)
	if err != nil {
		return nil, err
	}
	if b.resolved == nil {
		return nil, fault.Newf(fault.Unavailable,
			"no server can be reached to look up the ACL token; check the servers with \"consul members\" and try again")
	}
	return b.resolved, nil
}

func current(who *Principal, now time.Time) (*Principal, error) {
	if who.Expired(now) {
		return nil, ErrNoToken()
	}
	return who, nil
}

// ask starts a lookup, or joins the one in progress.
func (r *Resolver) ask(secret string) *lookup {
	r.mu.Lock()
	defer r.mu.Unlock()
	if f := r.lookups[secret]; f != nil {
		return f
	}
	f := &lookup{done: make(chan struct{})}
	if r.closed {
		f.err = fault.Newf(fault.Unavailable, "could not look up the ACL token: the agent is shutting down")
		close(f.done)
		return f
	}
	r.lookups[secret] = f
	r.wg.Go(func() {
		ctx, cancel := context.WithTimeout(r.ctx, fetchTimeout)
		defer cancel()
		said, err := r.fetch(ctx, secret)
		r.finish(secret, f, said, err)
	})
	return f
}

// finish caches the result of a lookup. If no server could be reached, the down policy applies.
func (r *Resolver) finish(secret string, f *lookup, said *Resolution, err error) {
	var fresh *Principal
	if err == nil {
		fresh, err = r.newPrincipal(secret, said)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	defer close(f.done)
	delete(r.lookups, secret)
	now := time.Now()
	switch {
	case err == nil:
		fresh.Authorizer = fresh.WithDefault(r.allow)
		r.failedAt = time.Time{}
		delete(r.unknown, secret)
		evict(r.tokens, func(old *cachedToken) bool { return old.principal.Expired(now) })
		r.tokens[secret] = &cachedToken{fresh, now}
		f.principal = fresh
	case errors.Is(err, fault.Denied), errors.Is(err, fault.NotFound):
		delete(r.tokens, secret) // even if its TTL has not expired
		evict(r.unknown, func(at time.Time) bool { return now.Sub(at) >= unknownTTL })
		r.unknown[secret] = now
		f.err = ErrNoToken()
	default:
		old := r.tokens[secret]
		if old != nil && r.UsesExpired() { // extend the entry, so that the next requests do not wait for the servers
			old.at = now.Add(min(r.cfg.TTL, downPause) - r.cfg.TTL)
		}
		r.failedAt = now
		f.principal = r.fallback(old)
	}
}

func (r *Resolver) newPrincipal(secret string, said *Resolution) (*Principal, error) {
	a, rules, err := r.compiler.Compile(Grants{Policies: said.Policies}, r.cfg.Datacenter, r.cfg.Options)
	if err != nil {
		return nil, fault.With(fault.Denied, err)
	}
	return &Principal{
		Authorizer: a, Accessor: said.Accessor, Name: said.Name, Ends: said.Ends, Rules: rules,
		Remote: NewRemoteRights(secret, said, r.cfg.Options), resolved: said,
	}, nil
}

// UsesExpired reports whether the down policy lets a token keep its last known rights.
func (r *Resolver) UsesExpired() bool {
	return r.cfg.DownPolicy == DownExtend || r.cfg.DownPolicy == DownAsync
}

// fallback returns the principal that the down policy prescribes, given the token's expired cache
// entry or nil. The caller must hold r.mu.
func (r *Resolver) fallback(old *cachedToken) *Principal {
	extend := r.UsesExpired()
	switch {
	case extend && old != nil:
		return old.principal
	case r.cfg.DownPolicy == DownAllow:
		return &Principal{Authorizer: Everything(), Accessor: AnonymousID, Rules: byAllowance}
	case extend:
		return &Principal{Authorizer: NewAuthorizer(Merge(), r.cfg.Options).WithDefault(r.allow), Accessor: AnonymousID, Rules: byDefault}
	}
	return &Principal{
		Authorizer: NewAuthorizer(Merge(), Options{KeyListPolicy: r.cfg.KeyListPolicy}), Accessor: AnonymousID, Rules: byDenial,
	}
}

// evict makes room in a full cache by removing expired entries and then, if needed, arbitrary
// ones. It frees at least an eighth of the cache to amortize the cost of the scan.
func evict[V any](m map[string]V, over func(V) bool) {
	if len(m) < maxCached {
		return
	}
	for k, v := range m {
		if over(v) {
			delete(m, k)
		}
	}
	for k := range m {
		if len(m) <= maxCached*7/8 {
			return
		}
		delete(m, k)
	}
}
