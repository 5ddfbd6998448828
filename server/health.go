package server

import (
	"context"

	"consul.internal/internal/cpu"
	"consul.internal/internal/filter"
	"consul.internal/model/catalog"
	"consul.internal/rpc"
	"consul.internal/server/authz"
	"consul.internal/server/backend"
	"consul.internal/store/state"
	"github.com/hashicorp/go-memdb"
)

func (s *Server) healthService(ctx context.Context, in *rpc.ServiceRequest) (*rpc.InstancesReply, error) {
	if in.Service == "" {
		return nil, backend.Required("service name")
	}
	f, err := filter.Compile[*catalog.Instance](ctx, in.Filter)
	if err != nil {
		return nil, err
	}
	out := new(rpc.InstancesReply)
	rows := func(r state.Rows) int { return r.Service(in.Service, in.Connect) }
	err = s.Scan(ctx, &in.ReadOptions, &out.ReadMeta, rows, func(ws memdb.WatchSet, v *authz.Filter) (uint64, error) {
		out.Applied = s.appliedFor(in)
		index, instances := s.CatalogState().ServiceInstances(ws, in.Service, in.Connect)
		if in.Ingress {
			instances = nil // ingress gateways are not supported
		}
		if in.Central {
			c := centralConfig{s: s, ws: ws, index: index}
			instances = c.instances(instances)
			index = c.index
		}
		instances, err = choose(v.Turn, in, f, v.Instances(instances))
		out.Instances = backend.SortByDistance(s.Backend, &in.ReadOptions, instances, backend.NodeOfInstance)
		return index, err
	})
	return out, err
}

// appliedFor returns the value for rpc.InstancesReply.Applied. Call it before reading the instances.
func (s *Server) appliedFor(in *rpc.ServiceRequest) uint64 {
	if !in.Cached || s.Followed != nil { // each server numbers the changes of a followed Consul by itself
		return 0
	}
	return s.Store.State().Index()
}

// Choose returns the instances that match a health request, in a new slice. It may wait for a turn.
func Choose(ctx context.Context, in *rpc.ServiceRequest, instances []*catalog.Instance) ([]*catalog.Instance, error) {
	f, err := filter.Compile[*catalog.Instance](ctx, in.Filter)
	if err != nil {
		return nil, err
	}
	return cpu.Scan(ctx, cpu.Rows(len(instances), in.Filter), func(t *cpu.Turn) ([]*catalog.Instance, error) {
		return choose(t, in, f, instances)
	})
}

func choose(t *cpu.Turn, in *rpc.ServiceRequest, f *filter.Filter[*catalog.Instance],
	instances []*catalog.Instance) ([]*catalog.Instance, error) {
	instances = backend.Keep(instances, func(i *catalog.Instance) bool {
		return backend.HasMeta(i.Node.Meta, in.NodeMeta) && hasTags(i, in.Tags) && (!in.Passing || i.Status() == catalog.Passing)
	})
	return filter.Slice(t, f, instances)
}

func (s *Server) healthNode(ctx context.Context, in *rpc.NodeRequest) (*rpc.ChecksReply, error) {
	if in.Node == "" {
		return nil, backend.Required("node")
	}
	rows := func(r state.Rows) int { return r.Node(in.Node) }
	out, err := s.listChecks(ctx, &in.ReadOptions, rows, func(ws memdb.WatchSet) (uint64, []*catalog.Check) {
		return s.CatalogState().NodeChecks(ws, in.Node)
	})
	if err == nil {
		out.Checks, out.Next = rpc.Paged(in.Entries, out.Checks, func(c *catalog.Check) string { return c.CheckID }, (*catalog.Check).WireSize)
	}
	return out, err
}

func (s *Server) healthChecks(ctx context.Context, in *rpc.ChecksRequest) (*rpc.ChecksReply, error) {
	if in.Service == "" {
		return nil, backend.Required("service name")
	}
	rows := func(r state.Rows) int { return r.Service(in.Service, false) }
	return s.listChecks(ctx, &in.ReadOptions, rows, func(ws memdb.WatchSet) (uint64, []*catalog.Check) {
		return s.CatalogState().ServiceChecks(ws, in.Service)
	})
}

func (s *Server) healthState(ctx context.Context, in *rpc.StateRequest) (*rpc.ChecksReply, error) {
	if in.Members {
		return s.listChecks(ctx, &in.ReadOptions, state.Rows.Nodes, func(ws memdb.WatchSet) (uint64, []*catalog.Check) {
			return s.CatalogState().MemberChecks(ws)
		})
	}
	rows := func(r state.Rows) int { return r.Checks(in.State) }
	return s.listChecks(ctx, &in.ReadOptions, rows, func(ws memdb.WatchSet) (uint64, []*catalog.Check) {
		return s.CatalogState().ChecksInState(ws, in.State)
	})
}

// listChecks performs a read that returns checks.
func (s *Server) listChecks(ctx context.Context, opts *rpc.ReadOptions, rows func(state.Rows) int,
	run func(memdb.WatchSet) (uint64, []*catalog.Check)) (*rpc.ChecksReply, error) {
	f, err := filter.Compile[*catalog.Check](ctx, opts.Filter)
	if err != nil {
		return nil, err
	}
	out := new(rpc.ChecksReply)
	err = s.Scan(ctx, opts, &out.ReadMeta, rows, func(ws memdb.WatchSet, v *authz.Filter) (uint64, error) {
		index, checks := run(ws)
		checks = v.Checks(checks)
		if len(opts.NodeMeta) > 0 {
			nodesIndex, _ := s.CatalogState().Nodes(ws) // the result also depends on the nodes' metadata
			index = max(index, nodesIndex)
			checks = backend.Keep(checks, func(c *catalog.Check) bool {
				n, ok := s.CatalogState().Node(c.Node)
				return ok && backend.HasMeta(n.Meta, opts.NodeMeta)
			})
		}
		checks, err = filter.Slice(v.Turn, f, checks)
		out.Checks = backend.SortByDistance(s.Backend, opts, checks, nodeOfCheck)
		return index, err
	})
	return out, err
}
