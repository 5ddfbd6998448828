package server

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/rpc"
	"consul.internal/server/authz"
	"consul.internal/server/backend"
	"consul.internal/store"
	"consul.internal/store/state"
	"github.com/hashicorp/go-memdb"
	"go.uber.org/zap"
)

const (
	// coordinatePeriod is how long coordinate updates are collected before they are written, as
	// documented.
	coordinatePeriod = 5 * time.Second
	// Each period writes up to coordinateBatches raft log entries of coordinateBatch updates each.
	// That is twice the rate at which agents send updates.
	coordinateBatch   = 128
	coordinateBatches = 5
	// An agent's move of less than coordinateStep seconds is written only after coordinateRest, because each write reaches the disks of
	// all servers.
	coordinateStep = 0.001
	coordinateRest = 5 * time.Minute
)

// coordinateBuffer collects coordinate updates until they are written.
type coordinateBuffer struct {
	mu      sync.Mutex
	pending map[coordinateKey]catalog.NodeCoordinate
	dropped int
	written map[coordinateKey]time.Time // when take has returned each one, within coordinateRest
}

type coordinateKey struct{ node, segment string }

// add buffers an update, replacing any earlier one for the same node and segment. It drops updates
// that exceed the per-period write limit. isDrift says that the node has hardly moved.
func (m *coordinateBuffer) add(c catalog.NodeCoordinate, isDrift bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	key := coordinateKey{catalog.Fold(c.Node), c.Segment}
	if _, waits := m.pending[key]; isDrift && !waits && time.Since(m.written[key]) < coordinateRest {
		return
	}
	if _, known := m.pending[key]; !known && len(m.pending) >= coordinateBatch*coordinateBatches {
		m.dropped++
		return
	}
	if m.pending == nil {
		m.pending = map[coordinateKey]catalog.NodeCoordinate{}
	}
	m.pending[key] = c
}

// take removes and returns the collected updates, sorted by node and segment.
func (m *coordinateBuffer) take() (updates []catalog.NodeCoordinate, dropped int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.written == nil {
		m.written = map[coordinateKey]time.Time{}
	}
	maps.DeleteFunc(m.written, func(_ coordinateKey, at time.Time) bool { return time.Since(at) >= coordinateRest })
	for key, c := range m.pending {
		updates, m.written[key] = append(updates, c), time.Now()
	}
	slices.SortFunc(updates, func(a, b catalog.NodeCoordinate) int {
		return cmp.Or(strings.Compare(a.Node, b.Node), strings.Compare(a.Segment, b.Segment))
	})
	dropped = m.dropped
	m.pending, m.dropped = nil, 0
	return updates, dropped
}

// WriteCoordinates periodically commits the coordinates reported by agents until ctx is done. It
// runs on the leader.
func (s *Server) WriteCoordinates(ctx context.Context) {
	tick := time.NewTicker(coordinatePeriod)
	defer tick.Stop()
	defer s.coordinates.take() // discard pending updates; agents will report to the next leader
	for {
		select {
		case <-tick.C:
			if err := s.flushCoordinates(ctx); err != nil && ctx.Err() == nil {
				s.Log.Warn("failed to write network coordinates; agents will report them again", zap.Error(err))
			}
		case <-ctx.Done():
			return
		}
	}
}

func (s *Server) flushCoordinates(ctx context.Context) error {
	updates, dropped := s.coordinates.take()
	if dropped > 0 {
		s.Log.Warn("Discarded coordinate updates: too many at once; agents will report them again",
			zap.Int("number_discarded", dropped))
	}
	updates = slices.DeleteFunc(updates, func(c catalog.NodeCoordinate) bool {
		stored := storedCoordinate(s.Store.State(), c)
		return stored != nil && stored.Same(c.Coord)
	})
	for batch := range slices.Chunk(updates, coordinateBatch) {
		err := s.Write(ctx, func(ctx context.Context) (uint64, error) { return 0, store.UpdateCoordinates(ctx, s.Store, batch) })
		if err != nil {
			return err
		}
	}
	return nil
}

// storedCoordinate returns the coordinate that an update would replace, or nil.
func storedCoordinate(now *state.State, c catalog.NodeCoordinate) *catalog.Coordinate {
	_, known := now.NodeCoordinates(nil, c.Node)
	if i := slices.IndexFunc(known, func(k *catalog.NodeCoordinate) bool { return k.Segment == c.Segment }); i >= 0 {
		return known[i].Coord
	}
	return nil
}

// coordinateUpdate buffers the coordinate that an agent reports. Only the leader accepts it. A node that
// is not in the catalog is ignored, as it may just have been removed.
func (s *Server) coordinateUpdate(ctx context.Context, in *rpc.CoordinateUpdateRequest) (*rpc.Empty, error) {
	if err := s.CheckDatacenter(in.Target); err != nil {
		return nil, err
	}
	if err := in.Coord.Validate(); err != nil {
		return nil, err
	}
	if len(in.Segment) > maxSegment || strings.ContainsRune(in.Segment, 0) {
		return nil, fault.Newf(fault.Invalid,
			"invalid network segment %q: the coordinate's Segment can have at most %d bytes, and no NUL", in.Segment, maxSegment)
	}
	if err := s.AuthorizeWrite(ctx, in.Target, acl.Node, authz.CanonicalNode(s.Store.State(), in.Node)); err != nil {
		return nil, err
	}
	switch {
	case s.Store.IsLeader():
	case s.Store.LeaderID() == "":
		return nil, fault.Newf(fault.NoLeader, "No cluster leader")
	default:
		return nil, fault.Newf(fault.NotLeader, "this server is not the leader, which stores network coordinates; try again")
	}
	if n, ok := s.Store.State().Node(in.Node); ok && catalog.EqualFold(n.Name, in.Node) {
		stored := storedCoordinate(s.Store.State(), in.NodeCoordinate)
		s.coordinates.add(in.NodeCoordinate, in.Drifts && stored != nil && stored.Shift(in.Coord) < coordinateStep)
	}
	return new(rpc.Empty), nil
}

// maxSegment is the maximum length of a segment name, the same as for a DNS label.
const maxSegment = 63

func (s *Server) coordinateNodes(ctx context.Context, in *rpc.CoordinateNodesRequest) (*rpc.CoordinatesReply, error) {
	return s.listCoordinates(ctx, &in.ReadOptions, func(ws memdb.WatchSet, _ *authz.Filter) (uint64, []*catalog.NodeCoordinate, error) {
		index, all := s.Store.State().Coordinates(ws)
		return index, all, nil
	})
}

func (s *Server) coordinateNode(ctx context.Context, in *rpc.CoordinateNodeRequest) (*rpc.CoordinatesReply, error) {
	if in.Node == "" {
		return nil, backend.Required("node")
	}
	return s.listCoordinates(ctx, &in.ReadOptions, func(ws memdb.WatchSet, v *authz.Filter) (uint64, []*catalog.NodeCoordinate, error) {
		index, all := s.Store.State().NodeCoordinates(ws, in.Node)
		return index, all, v.Need(acl.Node, authz.CanonicalNode(s.Store.State(), in.Node), acl.Read)
	})
}

func (s *Server) listCoordinates(ctx context.Context, opts *rpc.ReadOptions,
	run func(memdb.WatchSet, *authz.Filter) (uint64, []*catalog.NodeCoordinate, error)) (*rpc.CoordinatesReply, error) {
	out := new(rpc.CoordinatesReply)
	err := s.Read(ctx, opts, &out.ReadMeta, func(ws memdb.WatchSet, v *authz.Filter) (index uint64, err error) {
		index, all, err := run(ws, v)
		out.Coordinates = authz.Readable(v, all, func(c *catalog.NodeCoordinate) bool { return v.MayRead(acl.Node, c.Node) })
		return index, err
	})
	return out, err
}

func (s *Server) coordinateDatacenters(_ context.Context,
	in *rpc.CoordinateDatacentersRequest) (*rpc.CoordinateDatacentersReply, error) {
	if err := s.CheckDatacenter(in.Target); err != nil {
		return nil, err
	}
	return &rpc.CoordinateDatacentersReply{Datacenters: s.deps.Pools.Coordinates()}, nil
}

func nodeOfCheck(c *catalog.Check) string { return c.Node }
func nodeName(n *catalog.Node) string     { return n.Name }
