package aclops

import (
	"context"

	"github.com/hashicorp/go-memdb"

	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/rpc"
	"consul.internal/server/authz"
	"consul.internal/server/replication"
	"consul.internal/server/tablecopy"
	"consul.internal/store/state"
)

// This file serves the lists that secondary datacenters replicate.

func (s *Ops) copyTokens(ctx context.Context, in *rpc.ACLTokenListRequest) (out *rpc.ACLTokensReply, err error) {
	out = new(rpc.ACLTokensReply)
	out.Tokens, out.Copy, err = tablecopy.Tokens().Serve(ctx, s.Backend, &in.ReadOptions, &out.ReadMeta, in.Copy,
		func(_ memdb.WatchSet, v *authz.Filter) (tablecopy.Reader[acl.Token], uint64, error) {
			err := s.needCopies(v)
			if err == nil && !v.Allowed(acl.ACL, "", acl.Write) {
				err = replication.ErrHiddenSecrets()
			}
			return tablecopy.Reader[acl.Token]{Show: withLinkNames}, 0, err
		})
	return out, err
}

func (s *Ops) copyPolicies(ctx context.Context, in *rpc.ACLListRequest) (out *rpc.ACLPoliciesReply, err error) {
	out = new(rpc.ACLPoliciesReply)
	out.Policies, out.Copy, err = tablecopy.Policies().Serve(ctx, s.Backend, &in.ReadOptions, &out.ReadMeta, in.Copy,
		func(_ memdb.WatchSet, v *authz.Filter) (tablecopy.Reader[acl.Policy], uint64, error) {
			return tablecopy.Reader[acl.Policy]{}, 0, s.needCopies(v)
		})
	return out, err
}

func (s *Ops) copyRoles(ctx context.Context, in *rpc.ACLListRequest) (out *rpc.ACLRolesReply, err error) {
	out = new(rpc.ACLRolesReply)
	out.Roles, out.Copy, err = tablecopy.Roles().Serve(ctx, s.Backend, &in.ReadOptions, &out.ReadMeta, in.Copy,
		func(_ memdb.WatchSet, v *authz.Filter) (tablecopy.Reader[acl.Role], uint64, error) {
			return tablecopy.Reader[acl.Role]{Show: withPolicyNames}, 0, s.needCopies(v)
		})
	return out, err
}

// needCopies returns an error unless the token may read the ACL tables.
func (s *Ops) needCopies(v *authz.Filter) error {
	if !s.Config.ACL.Enabled {
		return fault.Newf(fault.Denied, aclDisabled)
	}
	return v.Need(acl.ACL, "", acl.Read)
}

// withPolicyNames is like withLinkNames for a role.
func withPolicyNames(r *acl.Role, now state.ACLs) *acl.Role {
	shown := *r
	shown.Policies = policyLinks(r.Policies, now)
	return &shown
}
