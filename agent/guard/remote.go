package guard

import (
	"context"
	"sync"

	"consul.internal/acl"
	"consul.internal/agent/tokens"
	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/model/trust"
)

// remoteRights keeps a token cache for each remote datacenter, because policies can be limited to datacenters.
type remoteRights struct {
	mu     sync.Mutex
	caches map[string]*acl.Resolver
	closed bool
}

// PrincipalIn returns the permissions of a token in the given datacenter, which must exist. The local servers supply the policies,
// so a remote datacenter need not be reachable. Its default policy is assumed to match the local one.
func (g *Guard) PrincipalIn(ctx context.Context, datacenter, secret string) (*acl.Principal, error) {
	if catalog.EqualFold(datacenter, g.cfg.Datacenter) {
		return g.Principal(ctx, secret)
	}
	cache, err := g.cacheFor(catalog.Fold(datacenter))
	if err != nil {
		return nil, err
	}
	return g.unlessBlocked(ctx, cache, secret)
}

func (g *Guard) cacheFor(datacenter string) (*acl.Resolver, error) {
	g.remote.mu.Lock()
	defer g.remote.mu.Unlock()
	if g.remote.closed {
		return nil, fault.Newf(fault.Unavailable, "could not look up the ACL token: the agent is shutting down")
	}
	if cache := g.remote.caches[datacenter]; cache != nil {
		return cache, nil
	}
	cfg := g.cfg.Resolver
	cfg.Datacenter, cfg.DefaultAllow = datacenter, g.allow.Load()
	cache, err := acl.NewResolver(cfg, func(ctx context.Context, secret string) (*acl.Resolution, error) {
		said, err := tokens.Resolve(ctx, g.deps.Caller, secret)
		if err == nil && !said.Global && !borrows(said, secret, datacenter) {
			return nil, acl.ErrNoToken()
		}
		return said, err
	})
	if err == nil {
		g.remote.caches[datacenter] = cache
	}
	return cache, err
}

// borrows reports whether a local token belongs to a machine and may read all names of a remote datacenter.
func borrows(said *acl.Resolution, secret, datacenter string) bool {
	rights, err := acl.Grants{Policies: said.Policies}.Authorizer(datacenter, acl.Options{})
	if err != nil || !trust.IsMachineToken(said.Accessor, secret) {
		return false
	}
	return rights.Under(acl.Service, "", acl.Read) && rights.Under(acl.Node, "", acl.Read)
}

func (r *remoteRights) setDefault(allow bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, cache := range r.caches {
		cache.SetDefault(allow)
	}
}

func (r *remoteRights) close() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.closed = true
	for _, cache := range r.caches {
		_ = cache.Close() // never fails
	}
}
