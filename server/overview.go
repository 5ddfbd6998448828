package server

import (
	"context"
	"sync/atomic"

	"consul.internal/acl"
	"consul.internal/internal/cpu"
	"consul.internal/model/catalog"
	"consul.internal/rpc"
	"consul.internal/server/authz"
	"consul.internal/store/state"
	"github.com/hashicorp/go-memdb"
)

// overviewCache keeps the last overview of the whole catalog until the catalog changes. It has no lock, because its callers hold
// turns. Those also limit how many callers count at once.
type overviewCache struct {
	last atomic.Pointer[countedOverview]
}

type countedOverview struct {
	*catalog.Overview
	index    uint64
	restored uint64 // indexes from before a restore are not comparable
}

func (o *overviewCache) get(s *state.State, seen state.OverviewFilter, t *cpu.Turn) *catalog.Overview {
	index, restored := s.OverviewIndex(nil), s.Restored() // read these first, so that a concurrent change forces a recount
	last := o.last.Load()
	if last == nil || last.index != index || last.restored != restored {
		last = &countedOverview{s.Overview(seen), index, restored}
		if t.Rows(0) == nil { // otherwise the count is incomplete
			o.last.Store(last)
		}
	}
	return last.Overview
}

func (s *Server) catalogOverview(ctx context.Context, in *rpc.OverviewRequest) (*rpc.OverviewReply, error) {
	out := new(rpc.OverviewReply)
	rows := state.Rows.Catalog
	err := s.Scan(ctx, &in.ReadOptions, &out.ReadMeta, rows, func(ws memdb.WatchSet, v *authz.Filter) (uint64, error) {
		if err := v.Need(acl.Operator, "", acl.Read); err != nil {
			return 0, err
		}
		now := s.CatalogState()
		index := now.OverviewIndex(ws)
		seen := state.OverviewFilter{
			Node:    v.Node,
			Check:   func(c *catalog.Check) bool { return v.Turn.Rows(1) == nil && v.Check(c) },
			Service: func(name string) bool { return v.Turn.Rows(1) == nil && v.MayRead(acl.Service, name) },
		}
		if v.Under(acl.Node, "", acl.Read) && v.Under(acl.Service, "", acl.Read) {
			out.Overview = *s.overviews.get(now, seen, v.Turn)
		} else {
			out.Overview = *now.Overview(seen)
		}
		return index, nil
	})
	return out, err
}
