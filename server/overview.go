package server

import (
	"context"
	"sync"

	"consul.internal/acl"
	"consul.internal/model/catalog"
	"consul.internal/rpc"
	"consul.internal/server/authz"
	"consul.internal/store/state"
	"github.com/hashicorp/go-memdb"
)

// overviewCache keeps the last overview of the whole catalog until the catalog changes.
type overviewCache struct {
	mu       sync.Mutex // held while counting, so that concurrent requests share one count
	index    uint64
	restored uint64 // indexes from before a restore are not comparable
	last     *catalog.Overview
}

func (o *overviewCache) get(s *state.State, seen state.OverviewFilter) *catalog.Overview {
	o.mu.Lock()
	defer o.mu.Unlock()
	index, restored := s.OverviewIndex(nil), s.Restored() // read these first, so that a concurrent change forces a recount
	if o.last == nil || o.index != index || o.restored != restored {
		o.last, o.index, o.restored = s.Overview(seen), index, restored
	}
	return o.last
}

func (s *Server) catalogOverview(ctx context.Context, in *rpc.OverviewRequest) (*rpc.OverviewReply, error) {
	out := new(rpc.OverviewReply)
	err := s.Read(ctx, &in.ReadOptions, &out.ReadMeta, func(ws memdb.WatchSet, v *authz.Filter) (uint64, error) {
		if err := v.Need(acl.Operator, "", acl.Read); err != nil {
			return 0, err
		}
		now := s.CatalogState()
		index := now.OverviewIndex(ws)
		seen := state.OverviewFilter{Node: v.Node, Check: v.Check, Service: func(name string) bool { return v.MayRead(acl.Service, name) }}
		if v.Under(acl.Node, "", acl.Read) && v.Under(acl.Service, "", acl.Read) {
			out.Overview = *s.overviews.get(now, seen)
		} else {
			out.Overview = *now.Overview(seen)
		}
		return index, nil
	})
	return out, err
}
