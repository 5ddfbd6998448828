package server

import (
	"context"

	"consul.internal/acl"
	"consul.internal/internal/filter"
	"consul.internal/model/catalog"
	"consul.internal/rpc"
	"consul.internal/server/authz"
	"consul.internal/server/backend"
	"consul.internal/store/state"
	"github.com/hashicorp/go-memdb"
)

func (s *Server) catalogInventory(ctx context.Context, in *rpc.NodeRequest) (*rpc.InventoryReply, error) {
	f, err := filter.Compile[*catalog.Inventory](ctx, in.Filter)
	if err != nil {
		return nil, err
	}
	out := new(rpc.InventoryReply)
	rows := state.Rows.Catalog
	if in.Node != "" {
		rows = func(r state.Rows) int { return r.Node(in.Node) }
	}
	err = s.Scan(ctx, &in.ReadOptions, &out.ReadMeta, rows, func(ws memdb.WatchSet, v *authz.Filter) (uint64, error) {
		index, all := s.CatalogState().Inventory(ws).Paced(v.Turn.Rows).Nodes(in.Node)
		all = authz.Readable(v, all, func(i *catalog.Inventory) bool { return v.Node(i.Node) })
		for _, i := range all { // the items were built for this read, so they are safe to modify
			i.Services = authz.Readable(v, i.Services, func(svc *catalog.Service) bool { return v.MayRead(acl.Service, svc.Name) })
			i.Checks = v.Checks(i.Checks)
		}
		out.Nodes, err = filter.Slice(v.Turn, f, backend.Keep(all, func(i *catalog.Inventory) bool { return backend.HasMeta(i.Meta, in.NodeMeta) }))
		return index, err
	})
	return out, err
}
