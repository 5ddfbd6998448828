package authz

import (
	"context"
	"errors"

	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/model/trust"
)

// This file checks the tokens of requests that leave an enrolled datacenter; see package border.

// ofMachine reports whether the token was created by an enrolment.
func ofMachine(t *acl.Token) bool { return trust.IsMachineToken(t.AccessorID, t.SecretID) }

// MayBorrow reports whether secret is a machine's local token that may read all names of a remote datacenter.
func (r *Authorizer) MayBorrow(ctx context.Context, datacenter, secret string) bool {
	return r.OfLocalMachine(secret) && r.RequireAllNames(ctx, datacenter, secret) == nil
}

// RequireAllNames returns an error unless secret is a global token or a machine's token, and may read all names of a remote datacenter.
func (r *Authorizer) RequireAllNames(ctx context.Context, datacenter, secret string) error {
	ok, err := r.readsAllIn(ctx, datacenter, secret, false)
	if err == nil && !ok {
		return acl.ErrMissingPermission("Permission denied: to read the names of %.80q from here, "+
			"use a global token or a machine's token that may read all services and nodes", datacenter)
	}
	return r.unlessMissed(secret, err)
}

// GlobalAccessor returns the accessor ID of a valid global token that is not blocked.
func (r *Authorizer) GlobalAccessor(ctx context.Context, secret string) (string, error) {
	b, err := r.Authenticate(ctx, secret)
	switch {
	case err != nil:
		return "", r.unlessMissed(secret, err)
	case b.Token.Local:
		return "", acl.ErrNoToken()
	case acl.Assumed(b.Rules):
		return "", errUnchecked
	}
	return b.Token.AccessorID, nil
}

// unlessMissed returns err, or an error that makes the caller retry if this server may not have applied the token yet.
func (r *Authorizer) unlessMissed(secret string, err error) error {
	if err != nil && !errors.Is(err, acl.ErrPending) && r.MayHaveMissed(secret) {
		return fault.Newf(fault.NoLeader, "No cluster leader")
	}
	return err
}

// OfLocalMachine reports whether secret is a local token of an enrolled machine.
func (r *Authorizer) OfLocalMachine(secret string) bool {
	t := r.store.State().ACLs(nil).TokenBySecret(secret)
	return t != nil && t.Local && ofMachine(t)
}
