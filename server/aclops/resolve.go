package aclops

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/rpc"
	"consul.internal/server/authz"
	"consul.internal/server/backend"
	"github.com/hashicorp/go-memdb"
)

// resolve looks up a token's policies for an agent or for a server in a remote datacenter. Any
// server can answer, so that agents can authorize requests without a leader.
func (s *Ops) resolve(ctx context.Context, in *rpc.ACLResolveRequest) (*rpc.ACLResolveReply, error) {
	if !s.Config.ACL.Enabled {
		return nil, fault.Newf(fault.Unavailable, "ACLs are enabled on the agent, but not on its servers: set acl.enabled on all of them")
	}
	if err := s.CheckDatacenter(in.Target); err != nil {
		return nil, err
	}
	secret := in.Token
	if secret == "" {
		secret = acl.AnonymousSecret
	}
	if err := s.Blocked(secret); err != nil && !in.FromRemote { // a token block applies only in the local datacenter
		return nil, err
	}
	unsure := s.CannotRefuse(secret, in.Cached) // asked first, because this server may catch up in between
	now := s.Store.State().ACLs(nil)
	token := now.TokenBySecret(secret)
	switch {
	case token == nil && s.deps.Primary != nil && !s.IsPrimary() && !in.FromRemote:
		return s.resolveAtPrimary(ctx, secret, in)
	case token == nil && (s.Store.AwaitsData() || (secret != acl.AnonymousSecret && unsure)):
		return nil, fault.Newf(fault.NoLeader, "No cluster leader")
	case token == nil && secret == acl.AnonymousSecret:
		token = acl.Anonymous()
	case token == nil, token.Expired(time.Now()), in.FromRemote && token.Local:
		return nil, fault.Newf(fault.NotFound, "ACL not found")
	}
	policies := token.Grants(now).Policies
	said := acl.Resolution{Accessor: token.AccessorID, Name: token.Name, Ends: token.ExpirationTime, Policies: policies, Global: !token.Local}
	if !in.FromRemote {
		said.Index = token.ModifyIndex
	}
	return &rpc.ACLResolveReply{Resolution: said}, nil
}

// resolveAtPrimary is resolve for a secret that this server of a secondary datacenter does not store.
func (s *Ops) resolveAtPrimary(ctx context.Context, secret string, in *rpc.ACLResolveRequest) (*rpc.ACLResolveReply, error) {
	asking, stop := s.UntilStored(ctx, secret)
	said, err := s.deps.Primary.Resolved(asking, secret)
	stop()
	switch {
	case errors.Is(err, fault.UnknownToken) && s.CannotRefuse(secret, in.Cached):
		return nil, fault.Newf(fault.NoLeader, "No cluster leader")
	case s.Stores(secret):
		return s.resolve(ctx, in)
	}
	// Blocked is checked again, because the primary's reply may have linked the secret to a blocked accessor ID.
	if err := cmp.Or(s.Blocked(secret), s.PrimaryVerdict(err)); err != nil {
		return nil, err
	}
	return &rpc.ACLResolveReply{Resolution: *said}, nil
}

// lacks returns the subset of the listed permissions that the request's token does not have. It is routed like any read, so that
// the same server's default policy applies as for the caller's other reads. The reply depends on rules alone and does not reveal
// which names exist.
func (s *Ops) lacks(ctx context.Context, in *rpc.ACLLacksRequest) (*rpc.ACLLacksReply, error) {
	if len(in.Permissions) > acl.MaxQuestion || slices.ContainsFunc(in.Permissions, func(p acl.Permission) bool { return !p.Valid() }) {
		return nil, fault.Newf(fault.Invalid,
			"the query for a token's missing ACL permissions must list at most %d, each with a known resource, access and scope",
			acl.MaxQuestion)
	}
	out := new(rpc.ACLLacksReply)
	err := s.Read(ctx, &in.ReadOptions, &out.ReadMeta, func(_ memdb.WatchSet, v *authz.Filter) (uint64, error) {
		out.Permissions = v.Lacks(in.Permissions...)
		return 0, nil
	})
	return out, err
}

// AskPrimary returns a function that resolves tokens at the primary datacenter.
func AskPrimary(remote rpc.Caller, primary func() string) acl.Ask {
	return func(ctx context.Context, secret string) (*acl.Resolution, error) {
		ctx, cancel := rpc.WithTimeout(ctx, backend.PrimaryTimeout)
		defer cancel()
		out, err := rpc.Call(ctx, remote, rpc.ACLResolve, &rpc.ACLResolveRequest{
			Target: rpc.Target{Datacenter: primary(), Token: secret}, FromRemote: true,
		})
		if err != nil {
			return nil, err
		}
		return &out.Resolution, nil
	}
}
