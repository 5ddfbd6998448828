package server

import (
	"context"
	"slices"

	"consul.internal/acl"
	"consul.internal/internal/cpu"
	"consul.internal/internal/filter"
	"consul.internal/model/catalog"
	"consul.internal/model/catalog/summary"
	"consul.internal/rpc"
	"consul.internal/rpc/codec"
	"consul.internal/server/authz"
	"consul.internal/server/backend"
	"consul.internal/store/state"
	"github.com/hashicorp/go-memdb"
)

// inventoryPage is the size, by cpu.SizeOf, after which a page of the inventory ends.
const inventoryPage = 1 << 20

func (s *Server) catalogInventory(ctx context.Context, in *rpc.NodeRequest) (*rpc.InventoryReply, error) {
	f, err := filter.Compile[*catalog.Inventory](ctx, in.Filter)
	if err != nil {
		return nil, err
	}
	out := new(rpc.InventoryReply)
	rows := state.Rows.Catalog
	switch {
	case in.Node != "":
		rows = func(r state.Rows) int { return r.Node(in.Node) }
	case in.Page != nil && in.Page.Services:
		rows = func(state.Rows) int { return 0 } // the turn begins only after State.Summary, which waits for other readers
	case in.Page != nil:
		rows = func(r state.Rows) int { return min(r.Catalog(), inventoryPage/cpu.Record) }
	}
	err = s.Scan(ctx, &in.ReadOptions, &out.ReadMeta, rows, func(ws memdb.WatchSet, v *authz.Filter) (uint64, error) {
		now := s.CatalogState()
		r := &inventoryRead{state: now, all: now.Inventory(ws).Paced(v.Turn.Rows), in: in, v: v, filter: f}
		r.selected = map[string]bool{}
		index := r.all.Index()
		switch {
		case in.Node != "" || in.Page == nil:
			_, all := r.all.Nodes(in.Node)
			out.Nodes = backend.Keep(all, r.selects)
			return index, r.err
		case in.Page.Services:
			out.Services, out.Next = r.services(in.Page.After)
		default:
			out.Nodes, out.Next = r.nodes(in.Page.After)
		}
		if in.Page.After == "" {
			r.findHidden()
		}
		return index, r.err
	})
	return out, err
}

// inventoryRead is one run of a request for the inventory.
type inventoryRead struct {
	state  *state.State
	all    state.Inventory
	in     *rpc.NodeRequest
	v      *authz.Filter
	filter *filter.Filter[*catalog.Inventory]

	selected map[string]bool // by node; see selectsNode
	err      error           // of the filter
}

// readable reports whether the token may read a node, and removes from i what it may not read.
func (r *inventoryRead) readable(i *catalog.Inventory) bool {
	if !r.v.Node(i.Node) {
		r.v.Removed = true
		return false
	}
	i.Services = authz.Readable(r.v, i.Services, func(svc *catalog.Service) bool { return r.v.MayRead(acl.Service, svc.Name) })
	i.Checks = r.v.Checks(i.Checks)
	return true
}

// selects is like readable, and also applies the request's filters.
func (r *inventoryRead) selects(i *catalog.Inventory) (ok bool) {
	if r.err == nil && r.readable(i) && backend.HasMeta(i.Meta, r.in.NodeMeta) {
		ok, r.err = r.filter.Scan(r.v.Turn, i)
	}
	return ok
}

// findHidden sets Filter.Removed if any page lacks something, because only the first page's metadata reach an HTTP client.
func (r *inventoryRead) findHidden() {
	if r.v.Under(acl.Node, "", acl.Read) && r.v.Under(acl.Service, "", acl.Read) {
		return
	}
	for i := range r.all.After("") {
		if r.readable(i); r.v.Removed {
			return
		}
	}
}

// nodes returns the page of nodes after a name, and rpc.InventoryReply.Next.
func (r *inventoryRead) nodes(after string) (page []*catalog.Inventory, next string) {
	size := 0
	for i := range r.all.After(after) {
		if !r.selects(i) {
			continue
		}
		if size >= codec.Lowered(inventoryPage) {
			return page, page[len(page)-1].Name
		}
		page, size = append(page, i), size+cpu.SizeOf(i)
	}
	return page, ""
}

// services is like nodes for the tallies of services.
func (r *inventoryRead) services(after string) (page []*summary.Tally, next string) {
	joined := r.state.Summary() // it joins only the services that have changed
	_, all := r.state.Services(nil)
	var names []string
	for name := range all {
		if name > after {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	size := 0
	for _, name := range names {
		if size >= codec.Lowered(inventoryPage) {
			return page, next
		}
		instances := joined.InstancesOf(name)
		if r.v.Turn.Rows(1+len(instances)) != nil {
			break
		}
		_, endpoints := r.state.CatalogService(nil, name, true)
		for _, t := range summary.Tallies(r.instances(instances), r.instances(endpoints)) {
			page, size, next = append(page, t), size+cpu.SizeOf(t), name
		}
	}
	return page, ""
}

// instances returns those instances that the request selects.
func (r *inventoryRead) instances(all []*catalog.Instance) []*catalog.Instance {
	return backend.Keep(authz.Readable(r.v, all, r.v.Instance), func(i *catalog.Instance) bool { return r.selectsNode(i.Node) })
}

// selectsNode is like selects, and evaluates the filter once for each node.
func (r *inventoryRead) selectsNode(n *catalog.Node) bool {
	if r.filter == nil {
		return backend.HasMeta(n.Meta, r.in.NodeMeta)
	}
	ok, known := r.selected[n.Name]
	if !known {
		_, found := r.all.Nodes(n.Name)
		ok = slices.ContainsFunc(found, r.selects)
		r.selected[n.Name] = ok
	}
	return ok
}
