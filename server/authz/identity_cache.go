package authz

import (
	"sync"

	"consul.internal/acl"
	"consul.internal/internal/lru"
	"consul.internal/store/state"
)

// version identifies the ACL state and default policy from which permissions were computed.
type version struct {
	acls   state.ACLStamp
	policy *defaultPolicy
}

func (r *Authorizer) version(now state.ACLs) version { return version{now.Stamp(), r.policy.Load()} }

// identityCache keeps the identities of stored tokens. An identity outlives the changes of ACLs that do not concern its token, because
// each such change makes the server check the tokens of all subscribers.
type identityCache struct {
	budget int

	mu         sync.Mutex
	since      version                     // when the cache was last emptied
	identities *lru.Cache[*cachedIdentity] // by secret
}

type cachedIdentity struct {
	*Identity
	sources state.TokenSources
	checked version // the last one that had these sources
}

// at returns the identities for a version. It drops them after a restore and after a change of the default policy. The caller holds c.mu.
func (c *identityCache) at(v version) *lru.Cache[*cachedIdentity] {
	if c.identities == nil || v.policy != c.since.policy || !v.acls.SameDatabase(c.since.acls) {
		c.since, c.identities = v, lru.New[*cachedIdentity](c.budget)
	}
	return c.identities
}

// get returns the identity that a secret has in the state now, whose version is v, or nil.
func (c *identityCache) get(now state.ACLs, v version, secret string) *Identity {
	c.mu.Lock()
	defer c.mu.Unlock()
	e := c.at(v).Get(secret)
	if e == nil {
		return nil
	}
	if e.checked != v && !e.sources.Same(now.Sources(secret)) {
		c.identities.Delete(secret)
		return nil
	}
	e.checked = v
	return e.Identity
}

// put stores an identity that was computed from the state now. Identities with equal rules share their compiled form.
func (c *identityCache) put(now state.ACLs, v version, secret string, b *Identity) {
	e := &cachedIdentity{b, now.Sources(secret), v}
	c.mu.Lock()
	defer c.mu.Unlock()
	if first := c.at(v).OfGroup(b.Rules); first != nil {
		b.Auth = first.Auth
	}
	c.identities.Put(secret, e, acl.CacheCost(b.Rules, b.policies))
}

// rulesCache keeps compiled rules by their fingerprint.
type rulesCache struct {
	mu    sync.Mutex
	rules *lru.Cache[*acl.Authorizer]
}

func (c *rulesCache) get(fingerprint string) *acl.Authorizer {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.rules.Get(fingerprint)
}

func (c *rulesCache) put(fingerprint string, a *acl.Authorizer, policies []*acl.Policy) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.rules.Put(fingerprint, a, acl.CacheCost(fingerprint, policies))
}
