package server

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/mesh/authority"
	"consul.internal/model/ca"
	"consul.internal/rpc"
	"consul.internal/server/authz"
	"consul.internal/server/backend"
	"github.com/hashicorp/go-memdb"
)

func handleCA(s *Server) {
	cfg := s.Config.CA
	cfg.Disabled, cfg.Datacenter, cfg.Primary = s.Config.MeshOff, s.Config.Datacenter, s.Primary
	s.authority = authority.New(cfg,
		authority.Deps{Store: s.Store, Remote: s.Replicator.Source(), Peers: s.Peers, ReplicationToken: s.Replicator.ReplicationToken,
			Datacenters: func() []string { return slices.Collect(maps.Keys(s.TrustedDatacenters())) }, Log: s.Log})
	backend.Handle(s.Backend, rpc.CARoots, s.caRoots)
	backend.Handle(s.Backend, rpc.CASign, s.caSign)
	backend.Handle(s.Backend, rpc.CAConfigGet, s.caConfigGet)
	backend.Handle(s.Backend, rpc.CAConfigSet, s.caConfigSet)
	backend.Handle(s.Backend, rpc.CADropRoots, s.caDropRoots)
	backend.Handle(s.Backend, rpc.CASecondary, s.caSecondary)
	backend.Handle(s.Backend, rpc.CAForget, s.caForget)
	backend.Handle(s.Backend, rpc.CAStatus, s.caStatus)
}

// Authority returns the mesh's certificate authority.
func (s *Server) Authority() *authority.Authority { return s.authority }

func (s *Server) checkCA(t rpc.Target) error {
	if s.Config.MeshOff {
		return ca.Disabled()
	}
	return s.CheckDatacenter(t)
}

// checkCAOperator authorizes a change to the CA, which requires operator:write.
func (s *Server) checkCAOperator(ctx context.Context, t rpc.Target) error {
	if err := s.checkCA(t); err != nil {
		return err
	}
	return s.AuthorizeWrite(ctx, t, acl.Operator, "")
}

// caRoots returns the CA roots. They are public, so no token is required.
func (s *Server) caRoots(ctx context.Context, in *rpc.CARootsRequest) (*rpc.CARootsReply, error) {
	err := s.checkCA(in.Target)
	if err == nil && in.Create {
		err = s.authority.Ensure(ctx)
	}
	if err != nil {
		return nil, err
	}
	out := new(rpc.CARootsReply)
	return out, s.Watch(ctx, &in.ReadOptions, &out.ReadMeta, func(ws memdb.WatchSet) (uint64, error) {
		state := s.Store.State().CA(ws).Clone()
		out.Roots, out.Rotated, out.Now = state.Roots, state.Rotated(), time.Now()
		return out.Roots.Index, nil
	})
}

func (s *Server) caSign(ctx context.Context, in *rpc.CASignRequest) (*rpc.CASignReply, error) {
	if err := s.checkCA(in.Target); err != nil {
		return nil, err
	}
	return s.authority.Sign(ctx, in, func(id ca.ID) error {
		if id.Agent != "" {
			return s.Authorize(ctx, in.Target, acl.Node, id.Agent, acl.Write)
		}
		return s.Authorize(ctx, in.Target, acl.Service, id.Service, acl.Write)
	})
}

func (s *Server) caConfigGet(ctx context.Context, in *rpc.ReadOptions) (*rpc.CAConfigReply, error) {
	if err := s.checkCA(in.Target); err != nil {
		return nil, err
	}
	out := new(rpc.CAConfigReply)
	return out, s.Read(ctx, in, &out.ReadMeta, func(ws memdb.WatchSet, v *authz.Filter) (uint64, error) {
		if err := v.Need(acl.Operator, "", acl.Write); err != nil {
			return 0, err
		}
		if err := s.authority.Ensure(ctx); err != nil {
			return 0, err
		}
		out.Config = s.Store.State().CA(ws).Clone().Config.Shown()
		return out.Config.ModifyIndex, nil
	})
}

func (s *Server) caConfigSet(ctx context.Context, in *rpc.CAConfigRequest) (*rpc.Empty, error) {
	if err := s.checkCAOperator(ctx, in.Target); err != nil {
		return nil, err
	}
	return new(rpc.Empty), s.authority.Configure(ctx, in.Config)
}

func (s *Server) caDropRoots(ctx context.Context, in *rpc.CAConfigRequest) (*rpc.Empty, error) {
	if err := s.checkCAOperator(ctx, in.Target); err != nil {
		return nil, err
	}
	return new(rpc.Empty), s.authority.DropFormerRoots(ctx, in.Config)
}

func (s *Server) caSecondary(ctx context.Context, in *rpc.CASecondaryRequest) (*rpc.CASecondaryReply, error) {
	if err := s.checkCAOperator(ctx, in.Target); err != nil {
		return nil, err
	}
	return s.authority.Secondary(ctx, in)
}

func (s *Server) caForget(ctx context.Context, in *rpc.ForgetDatacenterRequest) (*rpc.CAForgetReply, error) {
	if err := s.checkCAOperator(ctx, in.Target); err != nil {
		return nil, err
	}
	known, err := s.authority.Forget(ctx, in.Name)
	return &rpc.CAForgetReply{Known: known}, err
}

// forgetAtPrimary removes a datacenter from the primary's CA. fromPool is the error, if any, from removing the datacenter from the
// WAN pool. forgetAtPrimary continues if that error is fault.NotFound, since the pool drops dead datacenters long before the CA
// does.
func (s *Server) forgetAtPrimary(ctx context.Context, in *rpc.ForgetDatacenterRequest, fromPool error) error {
	if fromPool != nil && !errors.Is(fromPool, fault.NotFound) {
		return fromPool
	}
	if s.Config.MeshOff || s.Store.CA() == nil || in.Name == s.Primary() {
		return fromPool
	}
	out, err := rpc.Call(ctx, s.Remote, rpc.CAForget,
		&rpc.ForgetDatacenterRequest{Target: rpc.Target{Datacenter: s.Primary(), Token: in.Token}, Name: in.Name})
	switch {
	case err != nil:
		return fmt.Errorf(
			"datacenter %q is not in the WAN pool now, but the certificate authority in %s may still keep roots for it; "+
				"repeat the command there: %v", in.Name, s.Primary(), err)
	case out.Known:
		return nil
	}
	return fromPool
}

func (s *Server) caStatus(ctx context.Context, in *rpc.Target) (*ca.ServerStatus, error) {
	if err := s.Authorize(ctx, *in, acl.Operator, "", acl.Read); err != nil {
		return nil, err
	}
	return new(s.authority.Probe(ctx)), nil
}
