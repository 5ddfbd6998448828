package acl

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"sync"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/internal/lru"
)

const (
	// maxUnknown is the maximum number of cached unknown secrets. They have a table of their own, so that guesses evict no token.
	maxUnknown = 4096
	// fetchTimeout is the time limit for a request to the servers. It is longer than an
	// election.
	fetchTimeout = 10 * time.Second
	// unknownTTL caps how long an unknown secret is cached. It is short so that a new token soon
	// works on every agent.
	unknownTTL = time.Second
	// downPause is how long cached results are reused after a failed lookup. It keeps most requests
	// on an isolated agent from blocking, yet lets the agent notice quickly when the servers return.
	downPause = 2 * time.Second
	// renewalWait is how long a request waits for the renewal of an expired token, before DownExtend lets it keep its rights. Twice
	// the token's slowest lookup is added, up to maxSlowest, so that a far primary is not taken for a dead one.
	renewalWait, maxSlowest = 700 * time.Millisecond, time.Second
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
	Global   bool   `cbor:",omitempty"`                   // the token is valid in all datacenters
	Name     string `cbor:",omitempty" json:",omitempty"` // the token's
	// Index is the token's ModifyIndex in the asker's datacenter. It is 0 if another datacenter has answered, or a server of 0.8.0.
	Index uint64 `cbor:",omitempty" json:"-"`
}

// Cached describes an agent's copy of a token. The fields are those of Resolution.
type Cached struct {
	Global bool
	Index  uint64
}

type ResolverConfig struct {
	Options
	Datacenter string
	TTL        time.Duration // lifetime of cached results
	DownPolicy string        // default DownExtend
	CacheBytes int           // memory for cached tokens; default DefaultCacheBytes
}

// Ask fetches a token's policies from the servers. An error of kind Denied or NotFound means
// that the secret is unknown, and fault.TooLarge that the token is unusable. Any other error means that no server could be reached.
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
	failedAt time.Time                // time of the last failed request; zero after a success
	tokens   *lru.Cache[*cachedToken] // by secret
	evicted  bool                     // a token has been dropped for lack of memory
	unknown  map[string]time.Time     // unknown secrets, with the time of the reply
	lookups  map[string]*lookup

	changed    chan struct{}   // see Changed
	queue      []string        // secrets that await a lookup in the background
	queued     map[string]bool // those secrets, and the ones that are being looked up
	refreshers int             // goroutines that work on the queue
}

type cachedToken struct {
	principal *Principal
	at        time.Time
	group     string        // identifies the policies
	slowest   time.Duration // of its lookups
	failed    time.Time     // when its last lookup has failed
}

// lookup is a request to the servers, shared by all callers for the same secret.
type lookup struct {
	began     time.Time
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
	cfg.CacheBytes = cmp.Or(cfg.CacheBytes, DefaultCacheBytes)
	r := &Resolver{
		cfg: cfg, allow: cfg.DefaultAllow, fetch: ask, tokens: lru.New[*cachedToken](cfg.CacheBytes),
		unknown: map[string]time.Time{}, lookups: map[string]*lookup{}, changed: make(chan struct{}), queued: map[string]bool{},
	}
	r.ctx, r.cancel = context.WithCancel(context.Background())
	return r, nil
}

// SetDefault changes the default policy. Cached tokens are updated rather than dropped, since
// the servers may be unreachable.
func (r *Resolver) SetDefault(allow bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.allow = allow
	for _, old := range r.tokens.All() {
		next := *old.principal
		next.Authorizer = next.WithDefault(allow)
		old.principal = &next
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
//
// A token in use is renewed in the background after half its TTL. Its requests therefore never wait: by its expiry the servers have
// either answered or failed.
func (r *Resolver) Principal(ctx context.Context, secret string) (*Principal, error) {
	if secret == "" {
		secret = AnonymousSecret
	}
	now := time.Now()
	if ctx.Value(recheckKey{}) != nil {
		return r.recheck(secret, now)
	}
	r.mu.Lock()
	var old *cachedToken
	if t := r.tokens.Get(secret); t != nil {
		old = new(*t)
	}
	at, none := r.unknown[secret]
	silent, down, extends := now.Sub(r.failedAt) < min(r.cfg.TTL, downPause), r.isDown(now), r.extends(old, now)
	r.mu.Unlock()
	switch {
	case none && now.Sub(at) < min(r.cfg.TTL, unknownTTL):
		return nil, ErrNoToken()
	case extends || (old != nil && now.Sub(old.at) < r.cfg.TTL):
		if now.Sub(old.at) >= r.RecheckInterval() && !silent {
			r.ask(secret)
		}
		return current(old.principal, now)
	case old != nil && silent: // a lookup has just failed, so apply the down policy without waiting
		r.mu.Lock()
		defer r.mu.Unlock()
		return current(r.fallback(old), now)
	}
	f, noWait := r.ask(secret), ctx.Value(noWaitKey{}) != nil
	var late <-chan time.Time
	switch {
	case old == nil && down && noWait:
		return nil, fault.Newf(fault.Unavailable, "the ACL token cannot be checked: the servers that know it do not answer")
	case !r.UsesExpired(), old == nil && !down:
	case old == nil:
		late = time.After(time.Until(f.began.Add(renewalWait)))
	case r.cfg.DownPolicy == DownAsync, noWait && now.Sub(old.at) < 3*r.cfg.TTL:
		return current(old.principal, now)
	default:
		late = time.After(time.Until(f.began.Add(renewalWait + 2*old.slowest)))
	}
	select {
	case <-f.done:
	case <-late:
		r.mu.Lock()
		defer r.mu.Unlock()
		return current(r.fallback(old), time.Now())
	case <-ctx.Done():
		return nil, fault.With(fault.Unavailable, context.Cause(ctx))
	}
	if f.err != nil {
		return nil, f.err
	}
	return current(f.principal, time.Now())
}

// isDown reports whether a lookup has failed lately, and none has succeeded since. The caller holds r.mu.
func (r *Resolver) isDown(now time.Time) bool { return now.Sub(r.failedAt) < 2*downPause }

// extends reports whether a cached token keeps its rights without a wait, because a lookup has just failed, or its own has within a TTL.
// t may be nil. The caller holds r.mu.
func (r *Resolver) extends(t *cachedToken, now time.Time) bool {
	return t != nil && r.UsesExpired() && (r.isDown(now) || now.Sub(t.failed) < r.cfg.TTL)
}

// Expire forces the next request with the given secret to query the servers. The cached permissions are kept for the down policy.
func (r *Resolver) Expire(secret string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if t, limit := r.tokens.Peek(secret), time.Now().Add(-r.cfg.TTL); t != nil {
		if t.failed = (time.Time{}); t.at.After(limit) {
			t.at = limit
		}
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
	f := &lookup{began: time.Now(), done: make(chan struct{})}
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
	var fresh *cachedToken
	if err == nil {
		fresh, err = r.newEntry(said)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	defer close(f.done)
	delete(r.lookups, secret)
	now, old := time.Now(), r.tokens.Peek(secret)
	var changed bool
	switch {
	case err == nil:
		changed = old == nil || !sameGrants(old, fresh)
		r.failedAt, fresh.at, fresh.slowest = time.Time{}, now, min(now.Sub(f.began), maxSlowest)
		if old != nil {
			fresh.slowest = max(fresh.slowest, old.slowest)
		}
		delete(r.unknown, secret)
		f.principal = r.store(secret, fresh)
	case errors.Is(err, fault.Denied), errors.Is(err, fault.NotFound):
		changed = true
		r.tokens.Delete(secret) // even if its TTL has not expired
		r.noteUnknown(secret, now)
		f.err = ErrNoToken()
	case errors.Is(err, fault.TooLarge): // no outage, so the down policy must not keep the former rights
		changed = true
		r.tokens.Delete(secret)
		r.noteUnknown(secret, now)
		f.err = fault.Newf(fault.Denied, "Permission denied: the policies of the token are too large; give it fewer: %s", err)
	default:
		if old != nil {
			old.failed = now
		}
		changed = !r.isDown(now)
		r.failedAt = now
		f.principal = r.fallback(old)
	}
	if inUse := old != nil || r.queued[secret]; changed && inUse {
		r.signalChange()
	}
}

// newEntry compiles the policies of a reply, unless a cached token has the same ones.
func (r *Resolver) newEntry(said *Resolution) (*cachedToken, error) {
	e := &cachedToken{group: groupOf(said.Policies)}
	who := &Principal{Accessor: said.Accessor, Name: said.Name, Ends: said.Ends, resolved: new(*said)}
	r.mu.Lock()
	shared := r.share(who, e.group)
	r.mu.Unlock()
	if !shared {
		var err error
		if who.Authorizer, who.Rules, err = r.compiler.Compile(Grants{Policies: said.Policies}, r.cfg.Datacenter, r.cfg.Options); err != nil {
			return nil, fault.With(fault.Denied, err)
		}
	}
	e.principal = who
	return e, nil
}

// groupOf identifies a list of policies. It hashes their rules as they are, because encoding long rules would cost more than the lookup.
func groupOf(policies []*Policy) string {
	h := sha256.New()
	for _, p := range policies {
		rest := *p
		rest.Rules = ""
		fmt.Fprintf(h, "%x%d:%s", hashOf(rest), len(p.Rules), p.Rules)
	}
	return string(h.Sum(nil))
}

// share gives who the policies and the compiled rules of a group, and reports whether that group is cached. The caller holds r.mu.
func (r *Resolver) share(who *Principal, group string) bool {
	first := r.tokens.OfGroup(group)
	if first != nil {
		who.Authorizer, who.Rules, who.resolved.Policies = first.principal.Authorizer, first.principal.Rules, first.principal.Policies()
	}
	return first != nil
}

// store completes the principal of a new entry, caches the entry, and returns the principal. The caller holds r.mu.
func (r *Resolver) store(secret string, e *cachedToken) *Principal {
	who := e.principal
	r.share(who, e.group) // a concurrent lookup may have founded the group
	who.Authorizer, who.Remote = who.WithDefault(r.allow), NewRemoteRights(secret, who.resolved, r.cfg.Options)
	if r.tokens.Put(secret, e, CacheCost(e.group, who.Policies())) {
		r.evicted = true
	}
	return who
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
		who := &Principal{Authorizer: NewAuthorizer(Merge(), r.cfg.Options).WithDefault(r.allow), Accessor: AnonymousID, Rules: byDefault}
		if r.evicted {
			who.fullCache = r.cfg.CacheBytes
		}
		return who
	}
	return &Principal{
		Authorizer: NewAuthorizer(Merge(), Options{KeyListPolicy: r.cfg.KeyListPolicy}), Accessor: AnonymousID, Rules: byDenial,
	}
}

// noteUnknown caches an unknown secret. In a full table it first removes the expired entries and then, if needed, arbitrary ones. It
// frees at least an eighth to amortize the cost of the scan. The caller holds r.mu.
func (r *Resolver) noteUnknown(secret string, now time.Time) {
	if len(r.unknown) >= maxUnknown {
		maps.DeleteFunc(r.unknown, func(_ string, at time.Time) bool { return now.Sub(at) >= unknownTTL })
		maps.DeleteFunc(r.unknown, func(string, time.Time) bool { return len(r.unknown) > maxUnknown*7/8 })
	}
	r.unknown[secret] = now
}
