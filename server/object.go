package server

import (
	"context"

	"github.com/hashicorp/go-memdb"

	"consul.internal/generic"
	"consul.internal/internal/fault"
	"consul.internal/rpc"
	"consul.internal/server/authz"
	"consul.internal/server/backend"
	"consul.internal/store/fsm"
)

// This file serves the objects whose kinds are declared in package generic.

func (s *Server) genericKind(name string) (generic.Kind, error) {
	for _, k := range s.Config.Kinds {
		if k.Name == name {
			return k, nil
		}
	}
	return generic.Kind{}, fault.Newf(fault.NotFound, "this server does not know the kind %.80q; upgrade all servers first", name)
}

func (s *Server) applyObject(ctx context.Context, in *rpc.ObjectApplyRequest) (*rpc.ObjectApplyReply, error) {
	k, err := s.genericKind(in.Kind)
	if err != nil {
		return nil, err
	}
	if k.Managed {
		return nil, fault.Newf(fault.Invalid, "%s cannot be written directly", k.Name)
	}
	if !k.Local && !s.IsPrimary() {
		return backend.Forward(ctx, s.Backend, rpc.ObjectApply, in)
	}
	if err := s.CheckDatacenter(in.Target); err != nil {
		return nil, err
	}
	if err := s.AuthorizeWrite(ctx, in.Target, k.Rights, ""); err != nil {
		return nil, err
	}
	if err := k.CheckName(in.Name); err != nil {
		return nil, err
	}
	if err := s.LockAsLeader(ctx, s.objectLock, k.Name); err != nil {
		return nil, err
	}
	defer func() { <-s.objectLock }()
	_, old := s.Store.State().Object(nil, k.Name, in.Name)
	if in.Delete && old == nil {
		return &rpc.ObjectApplyReply{Done: in.CAS == nil || *in.CAS == 0}, nil
	}
	next := &generic.Object{Kind: k.Name, Level: k.Level, Name: in.Name}
	if !in.Delete {
		if next, err = s.admitObject(k, in); err != nil {
			return nil, err
		}
	}
	out := new(rpc.ObjectApplyReply)
	return out, s.Write(ctx, func(ctx context.Context) (_ uint64, err error) {
		out.Done, err = s.Store.ChangeObject(ctx, &fsm.ChangeObject{Object: *next, CAS: in.CAS})
		return 0, err
	})
}

// admitObject returns the object that a request writes, or the reason why it cannot be stored.
func (s *Server) admitObject(k generic.Kind, in *rpc.ObjectApplyRequest) (*generic.Object, error) {
	if !k.Local {
		if err := s.RequireLevelOfAll(k.Level, k.Name); err != nil {
			return nil, err
		}
	}
	next, err := k.Parse(in.Name, in.Value)
	if err != nil {
		return nil, err
	}
	_, stored := s.Store.State().Objects(nil, k.Name)
	return next, generic.CheckRoom(stored, next)
}

func (s *Server) listObjects(ctx context.Context, in *rpc.ObjectListRequest) (*rpc.ObjectListReply, error) {
	k, err := s.genericKind(in.Kind)
	if err != nil {
		return nil, err
	}
	out := new(rpc.ObjectListReply)
	return out, s.Read(ctx, &in.ReadOptions, &out.ReadMeta, func(ws memdb.WatchSet, v *authz.Filter) (uint64, error) {
		index, all := s.Store.State().Objects(ws, k.Name)
		out.Objects = backend.Keep(all, func(o *generic.Object) bool { return in.Name == "" || o.Name == in.Name })
		if in.Replicates && len(all) == 0 {
			return index, nil
		}
		if err := v.Need(k.Rights, "", k.ReadAccess()); err != nil {
			return 0, err
		}
		if s.Replicator.Lacks(k) { // an empty list would make a migration prune all objects of this kind
			return 0, fault.Newf(fault.Conflict, `datacenter %s has not copied the %s yet: read them in %s, or see "consul federation status"`,
				s.Config.Datacenter, k.Name, s.Primary())
		}
		return index, nil
	})
}
