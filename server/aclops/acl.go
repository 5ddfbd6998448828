package aclops

import (
	"context"

	"github.com/hashicorp/go-memdb"

	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/model/history"
	"consul.internal/rpc"
	"consul.internal/server/authz"
)

// aclDisabled is the error text returned when ACLs are disabled. Clients match on it.
const aclDisabled = "ACL support disabled"

// authorize returns an error if t.Token lacks the given permission.
func (s *Ops) authorize(t rpc.Target, r acl.Resource, name string, want acl.Access) error {
	return s.Authorize(context.Background(), t, r, name, want)
}

func (s *Ops) permitted(_ context.Context, in *rpc.ACLPermittedRequest) (*rpc.Empty, error) {
	if !s.Config.ACL.Enabled {
		return nil, fault.Newf(fault.Denied, aclDisabled)
	}
	if err := s.CheckDatacenter(in.Target); err != nil {
		return nil, err
	}
	return new(rpc.Empty), s.authorize(in.Target, in.Resource, in.Name, in.Access)
}

// authorizeChange checks that the request is for this datacenter, that its token has acl:write,
// and that this server is the leader and so can validate against the latest state.
func (s *Ops) authorizeChange(ctx context.Context, t rpc.Target) error {
	if err := s.requireACLLeader(ctx, t); err != nil {
		return err
	}
	s.noteAuthor(ctx, t)
	return s.authorize(t, acl.ACL, "", acl.Write)
}

// noteAuthor records the request's token in ctx, for the change history. Ops.authorize cannot record it, because authorize takes no
// context.
func (s *Ops) noteAuthor(ctx context.Context, t rpc.Target) {
	if b, err := s.Authenticate(ctx, t.Token); err == nil {
		history.SetAuthor(ctx, b.Token.Author())
	}
}

// requireACLLeader returns an error if ACLs are disabled, the request is for another datacenter,
// or this server is not the leader.
func (s *Ops) requireACLLeader(ctx context.Context, t rpc.Target) error {
	if !s.Config.ACL.Enabled {
		return fault.Newf(fault.Denied, aclDisabled)
	}
	if err := s.CheckDatacenter(t); err != nil {
		return err
	}
	return s.VerifyLeader(ctx)
}

// readACLs runs a read of the ACL tables after checking for acl:read.
func (s *Ops) readACLs(ctx context.Context, opts *rpc.ReadOptions,
	meta *rpc.ReadMeta, run func(ws memdb.WatchSet) (uint64, error)) error {
	if !s.Config.ACL.Enabled {
		return fault.Newf(fault.Denied, aclDisabled)
	}
	return s.Read(ctx, opts, meta, func(ws memdb.WatchSet, v *authz.Filter) (uint64, error) {
		if err := s.authorize(opts.Target, acl.ACL, "", acl.Read); err != nil {
			return 0, err
		}
		return run(ws)
	})
}
