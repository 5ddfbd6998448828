package backend

import (
	"context"
	"fmt"

	"consul.internal/internal/fault"
	"consul.internal/model/history"
	"consul.internal/rpc"
)

// handler performs an operation, with its request and reply as untyped pointers.
type handler func(ctx context.Context, in, out any) error

// Handler performs an operation.
type Handler[Req, Resp any] = func(context.Context, *Req) (*Resp, error)

// Handle registers fn as the handler of m.
func Handle[Req, Resp any](s *Backend, m rpc.Method[Req, Resp], fn Handler[Req, Resp]) {
	if m.Where != rpc.InTarget {
		fn = primaryWrite(s, m, fn)
	}
	s.handlers[m.Name] = func(ctx context.Context, in, out any) error {
		req, ok := in.(*Req)
		if !ok {
			return fault.Newf(fault.Invalid, "bug: %s was called with a request of type %T, not %T; please report this", m.Name, in, req)
		}
		reply, ok := out.(*Resp)
		if !ok {
			return fault.Newf(fault.Invalid, "bug: %s was called with a reply of type %T, not %T; please report this", m.Name, out, reply)
		}
		done, err := fn(ctx, req)
		if err != nil {
			return err
		}
		*reply = *done
		return nil
	}
}

// Call performs an operation in this process. It implements rpc.Caller.
func (s *Backend) Call(ctx context.Context, name string, in, out any) error {
	m, ok := s.handlers[name]
	if !ok {
		return fault.Newf(fault.NotFound, "this server does not know the operation %q; it may run an older version than the caller", name)
	}
	// A write that a request causes, such as the removal of a revoked node, keeps the request's author.
	if rpc.ReadOf(in) == nil && history.AuthorOf(ctx).Via != history.ViaToken {
		ctx = history.WithAuthor(ctx)
	}
	return m(ctx, in, out)
}

// CheckDatacenter returns an error if a request is for another datacenter, which means that the router misrouted it. It also checks
// the request's data ID with Guard.CheckData.
func (s *Backend) CheckDatacenter(t rpc.Target) error {
	if t.Datacenter != "" && t.Datacenter != s.Config.Datacenter {
		return fault.Newf(fault.NoRoute, "No path to datacenter")
	}
	return s.guard.CheckData(t)
}

// Required returns the error for a request that lacks a mandatory field.
func Required(what string) error {
	return fault.With(fault.Invalid, fmt.Errorf("Must provide %s", what))
}

// CheckMesh returns an error if the mesh is disabled. Clients match on the error text.
func (s *Backend) CheckMesh() error {
	if s.Config.MeshOff {
		return fault.Newf(fault.Invalid, "Connect must be enabled in order to use this endpoint")
	}
	return nil
}

// Handles reports whether an operation has a handler.
func (s *Backend) Handles(name string) bool { return s.handlers[name] != nil }
