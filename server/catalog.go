package server

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"consul.internal/acl"
	"consul.internal/internal/cpu"
	"consul.internal/internal/filter"
	"consul.internal/model/catalog"
	"consul.internal/rpc"
	"consul.internal/server/authz"
	"consul.internal/server/backend"
	"consul.internal/store/state"
	"github.com/hashicorp/go-memdb"
)

func (s *Server) catalogRegister(ctx context.Context, in *rpc.RegisterRequest) (*rpc.Empty, error) {
	_, err := s.registerAt(ctx, in, "")
	if err == nil && in.Move {
		s.deps.NodeRenamed()
	}
	return new(rpc.Empty), err
}

// registerAt performs a registration and returns the index of its log entry. agentID is the node ID of the sending agent, or "" if
// unknown.
func (s *Server) registerAt(ctx context.Context, in *rpc.RegisterRequest, agentID string) (uint64, error) {
	if err := s.CheckDatacenter(in.Target); err != nil {
		return 0, err
	}
	own := in.Registration // copy, because the caller may reuse its request
	reg := &own
	if in.Node != nil {
		node := *in.Node
		node.Datacenter = s.Config.Datacenter
		reg.Node = &node
	}
	if err := reg.Validate(); err != nil {
		return 0, err
	}
	v, err := s.ChangeAuthorizer(ctx, in.Target)
	if err == nil {
		err = v.Register(reg)
	}
	if err == nil && reg.SkipNodeUpdate { // if the node itself is written, the store checks its ID
		err = s.checkOwner(reg.Node.Name, agentID)
	}
	if err != nil {
		return 0, err
	}
	if reg.Service != nil && reg.Service.MeshService() != "" {
		s.prepareVirtual(ctx)
	}
	return s.WriteAt(ctx, func(ctx context.Context) (uint64, error) { return s.Store.Register(ctx, reg) })
}

func (s *Server) catalogDeregister(ctx context.Context, in *rpc.DeregisterRequest) (*rpc.Empty, error) {
	_, err := s.deregisterAt(ctx, in, "")
	if d := in.Deregistration; err == nil && (d.ServiceID != "" || d.CheckID != "") { // an agent notices a missing node by itself
		s.deps.Deregistered(d.Node)
	}
	return new(rpc.Empty), err
}

// deregisterAt performs a deregistration and returns the index of its log entry. agentID is the node ID of the sending agent, or ""
// if unknown.
func (s *Server) deregisterAt(ctx context.Context, in *rpc.DeregisterRequest, agentID string) (uint64, error) {
	if err := s.CheckDatacenter(in.Target); err != nil {
		return 0, err
	}
	dereg := &in.Deregistration
	if err := dereg.Validate(); err != nil {
		return 0, err
	}
	v, err := s.ChangeAuthorizer(ctx, in.Target)
	if err == nil {
		err = v.Deregister(dereg)
	}
	if err == nil {
		err = s.checkOwner(dereg.Node, agentID)
	}
	if err != nil {
		return 0, err
	}
	if dereg.ServiceID == "" && dereg.CheckID == "" {
		if err := s.deregisterServices(ctx, dereg); err != nil {
			return 0, err
		}
	}
	return s.WriteAt(ctx, func(ctx context.Context) (uint64, error) { return s.Store.Deregister(ctx, dereg) })
}

const (
	// nodeBatch is the maximum number of services removed in the same raft log entry as their
	// node. Applying such an entry delays other writes by about 25 ms.
	nodeBatch = 256
	// nodeWriters is how many of the services beyond nodeBatch are deregistered concurrently.
	nodeWriters = 64
)

// deregisterServices deregisters the services of a node one by one until nodeBatch are left, so
// that other writes are not blocked by one large log entry.
func (s *Server) deregisterServices(ctx context.Context, d *catalog.Deregistration) error {
	_, _, services := s.CatalogState().NodeServices(nil, d.Node)
	if len(services) <= nodeBatch {
		return nil
	}
	for part := range slices.Chunk(services[nodeBatch:], nodeWriters) {
		errs := make([]error, len(part))
		var wg sync.WaitGroup
		for i, svc := range part {
			wg.Go(func() {
				errs[i] = s.Write(ctx, func(ctx context.Context) (uint64, error) {
					return s.Store.Deregister(ctx, &catalog.Deregistration{Node: d.Node, ServiceID: svc.ID, If: d.If})
				})
			})
		}
		wg.Wait()
		if i := slices.IndexFunc(errs, func(err error) bool { return err != nil }); i >= 0 {
			return errs[i]
		}
	}
	return nil
}

func (s *Server) catalogDatacenters(ctx context.Context, _ *rpc.DatacentersRequest) (*rpc.DatacentersReply, error) {
	out := rpc.NewDatacentersReply(s.Roster(ctx))
	if s.PromotionRecord() != nil {
		out.Primary = s.Primary()
	}
	out.Trusted = backend.Keep(out.Datacenters, s.TrustsDatacenter)
	return out, nil
}

func (s *Server) catalogNodes(ctx context.Context, in *rpc.NodesRequest) (*rpc.NodesReply, error) {
	f, err := filter.Compile[*catalog.Node](ctx, in.Filter)
	if err != nil {
		return nil, err
	}
	out := new(rpc.NodesReply)
	rows := state.Rows.Nodes
	err = s.Scan(ctx, &in.ReadOptions, &out.ReadMeta, rows, func(ws memdb.WatchSet, v *authz.Filter) (uint64, error) {
		index, nodes := s.CatalogState().Nodes(ws)
		nodes = authz.Readable(v, nodes, v.Node) // apply ACLs first, or the filter expression could reveal hidden nodes
		if len(in.NodeMeta) > 0 {
			nodes = backend.Keep(nodes, func(n *catalog.Node) bool { return backend.HasMeta(n.Meta, in.NodeMeta) })
		}
		nodes, err = filter.Slice(v.Turn, f, nodes)
		out.Nodes = backend.SortByDistance(s.Backend, &in.ReadOptions, nodes, nodeName)
		return index, err
	})
	if in.Brief {
		brief := make([]*catalog.Node, len(out.Nodes))
		for i, n := range out.Nodes {
			brief[i] = &catalog.Node{Name: n.Name, Locality: n.Locality}
		}
		out.Nodes = brief
	}
	return out, err
}

func (s *Server) catalogServices(ctx context.Context, in *rpc.ServicesRequest) (*rpc.ServicesReply, error) {
	f, err := filter.Compile[*catalog.ServiceNode](ctx, in.Filter)
	if err != nil {
		return nil, err
	}
	out := new(rpc.ServicesReply)
	rows := state.Rows.Catalog
	if in.Filter == "" && len(in.NodeMeta) == 0 && !s.Config.ACL.Enabled { // a token may need the long way below
		rows = state.Rows.Names
	}
	var rights string
	err = s.Scan(ctx, &in.ReadOptions, &out.ReadMeta, rows, func(ws memdb.WatchSet, v *authz.Filter) (index uint64, err error) {
		rights = fmt.Sprint(v.Rules, v.DefaultAllow())
		if in.Filter == "" && len(in.NodeMeta) == 0 && v.Under(acl.Node, "", acl.Read) {
			index, out.Services = s.CatalogState().Services(ws)
			out.Services = authz.Services(v, out.Services)
			return index, nil
		}
		hasMeta := func(n *catalog.Node) bool { return backend.HasMeta(n.Meta, in.NodeMeta) }
		switch {
		case !v.ReadsCatalog(): // otherwise v.Removed would tell whether a hidden instance has the metadata
			hasMeta = func(*catalog.Node) bool { return true }
		case in.Filter == "":
			index, out.Services = s.CatalogState().ServicesOnNodes(ws, v.Turn.Rows, fmt.Sprintf("%q", in.NodeMeta), hasMeta)
			return index, v.Turn.Rows(0)
		}
		index, instances := s.CatalogState().Inventory(ws).Paced(v.Turn.Rows).InstancesOn(hasMeta)
		if instances, err = selectInstances(v.Turn, authz.Readable(v, instances, v.Instance), &in.ReadOptions, nil, f); err != nil {
			return 0, err
		}
		out.Services = catalog.TagsByService(instances)
		return index, nil
	})
	if err == nil && in.Cached && s.Followed == nil { // each server numbers the changes of a followed Consul by itself
		if out.Version = fmt.Sprintf("%s %d %s", s.Store.State().Cluster().ID, out.Index, rights); out.Version == in.Known {
			out.Services, out.AsKnown = nil, true
			return out, nil
		}
	}
	if in.Brief {
		brief := make(map[string][]string, len(out.Services))
		for name := range out.Services {
			brief[name] = nil
		}
		out.Services = brief
	}
	return out, err
}

func (s *Server) catalogService(ctx context.Context, in *rpc.ServiceRequest) (*rpc.InstancesReply, error) {
	if in.Service == "" {
		return nil, backend.Required("service name")
	}
	f, err := filter.Compile[*catalog.ServiceNode](ctx, in.Filter)
	if err != nil {
		return nil, err
	}
	out := new(rpc.InstancesReply)
	rows := func(r state.Rows) int { return r.Service(in.Service, in.Connect) }
	err = s.Scan(ctx, &in.ReadOptions, &out.ReadMeta, rows, func(ws memdb.WatchSet, v *authz.Filter) (uint64, error) {
		out.Applied = s.appliedFor(in)
		index, instances := s.CatalogState().CatalogService(ws, in.Service, in.Connect)
		if in.Central {
			c := centralConfig{s: s, ws: ws, index: index}
			instances = c.instances(instances)
			index = c.index
		}
		instances, err = selectInstances(v.Turn, v.Instances(instances), &in.ReadOptions, in.Tags, f)
		out.Instances = backend.SortByDistance(s.Backend, &in.ReadOptions, instances, backend.NodeOfInstance)
		return index, err
	})
	return out, err
}

// selectInstances returns the instances that match a request's node metadata, tags and filter.
func selectInstances(t *cpu.Turn, instances []*catalog.Instance, opts *rpc.ReadOptions, tags []string,
	f *filter.Filter[*catalog.ServiceNode]) ([]*catalog.Instance, error) {
	var kept []*catalog.Instance
	for _, i := range instances {
		if !backend.HasMeta(i.Node.Meta, opts.NodeMeta) || !hasTags(i, tags) {
			continue
		}
		if f != nil {
			ok, err := f.Scan(t, i.Flat())
			if err != nil {
				return nil, err
			}
			if !ok {
				continue
			}
		}
		kept = append(kept, i)
	}
	return kept, nil
}

func hasTags(i *catalog.Instance, tags []string) bool {
	return !slices.ContainsFunc(tags, func(tag string) bool { return !i.HasTag(tag) })
}

func (s *Server) catalogNode(ctx context.Context, in *rpc.NodeRequest) (*rpc.NodeReply, error) {
	if in.Node == "" {
		return nil, backend.Required("node")
	}
	f, err := filter.Compile[*catalog.Service](ctx, in.Filter)
	if err != nil {
		return nil, err
	}
	out := new(rpc.NodeReply)
	rows := func(r state.Rows) int { return r.Node(in.Node) }
	err = s.Scan(ctx, &in.ReadOptions, &out.ReadMeta, rows, func(ws memdb.WatchSet, v *authz.Filter) (uint64, error) {
		index, node, services := s.CatalogState().NodeServices(ws, in.Node)
		out.Node, out.Services = nil, nil
		if node != nil && !v.Node(node) {
			v.Removed = true
			return index, nil
		}
		out.Node = node
		if in.Central {
			c := centralConfig{s: s, ws: ws, index: index}
			services = c.services(services)
			index = c.index
		}
		services = authz.Readable(v, services, func(svc *catalog.Service) bool { return v.MayRead(acl.Service, svc.Name) })
		out.Services, err = filter.Slice(v.Turn, f, services)
		return index, err
	})
	out.Services, out.Next = rpc.Paged(in.Entries, out.Services, func(s *catalog.Service) string { return s.ID }, (*catalog.Service).WireSize)
	return out, err
}
