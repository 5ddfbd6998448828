package authz

import (
	"context"

	"consul.internal/acl"
	"consul.internal/store/state"
)

// Blocked returns an error if the local datacenter has blocked the token with the given secret. It makes no remote calls, so it
// recognizes only secrets found in the state, the token cache or a block record.
func (r *Authorizer) Blocked(secret string) error {
	now := r.store.State().ACLs(nil)
	if t := now.TokenBySecret(secret); t != nil {
		return r.blockedIn(now, t.AccessorID)
	}
	if b := now.BlockBySecret(secret); b != nil {
		return acl.ErrBlocked(b.AccessorID, r.cfg.Datacenter)
	}
	if r.primary == nil {
		return nil
	}
	if said := r.primary.Cached(secret); said != nil {
		return r.blockedIn(now, said.Accessor)
	}
	return nil
}

// RefuseBlocked is like Blocked, but also resolves an unknown secret at the primary datacenter. It does nothing if no token is
// blocked.
func (r *Authorizer) RefuseBlocked(ctx context.Context, secret string) error {
	if _, blocks := r.store.State().ACLs(nil).Blocks(); !r.cfg.Enabled || len(blocks) == 0 || secret == "" {
		return nil
	}
	if err := r.Blocked(secret); err != nil {
		return err
	}
	_, err := r.Authenticate(ctx, secret)
	return err
}

func (r *Authorizer) blockedIn(now state.ACLs, accessor string) error {
	if now.Block(accessor) != nil {
		return acl.ErrBlocked(accessor, r.cfg.Datacenter)
	}
	return nil
}

// SecretOf returns the secret of a token that this server has stored or cached, or "".
func (r *Authorizer) SecretOf(accessor string) string {
	if secret := r.StoredSecretOf(accessor); secret != "" || r.primary == nil {
		return secret
	}
	return r.primary.SecretOf(accessor)
}

// StoredSecretOf is like SecretOf without the cache, which may have a former secret.
func (r *Authorizer) StoredSecretOf(accessor string) string {
	if t := r.store.State().ACLs(nil).Token(accessor); t != nil {
		return t.SecretID
	}
	return ""
}

// IsSecret reports whether text is the secret of a token that this server has stored or cached.
func (r *Authorizer) IsSecret(text string) bool {
	return r.store.State().ACLs(nil).TokenBySecret(text) != nil || (r.primary != nil && r.primary.Cached(text) != nil)
}

// forgetGone evicts blocked tokens that no longer exist from the cache. A cached token would otherwise work again once its block is
// removed.
func (r *Authorizer) forgetGone() {
	now := r.store.State().ACLs(nil)
	if _, blocks := now.Blocks(); r.primary == nil || len(blocks) == 0 {
		return
	}
	r.primary.Forget(func(accessor string) bool {
		b := now.Block(accessor)
		return b != nil && b.TokenGoneTime != nil
	})
}
