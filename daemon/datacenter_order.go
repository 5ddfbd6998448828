package daemon

import (
	"context"
	"encoding/json"
	"slices"
	"time"

	"go.uber.org/zap"

	"consul.internal/internal/sleep"
	"consul.internal/model/capability"
	"consul.internal/model/generic"
	"consul.internal/store"
	"consul.internal/store/fsm"
	"consul.internal/wan"
)

// The leader's order of the datacenters is an object in raft, so it reaches all servers, and stays without a leader. See wan.Reorder.
const (
	orderName = "nearest"
	// orderInterval is how often the leader compares the order with its estimates.
	orderInterval = 2 * time.Second
)

// storedOrder returns the leader's order of the remote datacenters, or nil.
func storedOrder(s *store.Store) (order []string) {
	if _, o := s.State().Object(nil, generic.KindOrder, orderName); o != nil && json.Unmarshal(o.Value, &order) != nil {
		return nil // the leader writes it again
	}
	return order
}

// keepOrder stores each change of the order until ctx is done. A single remote datacenter needs none.
func keepOrder(ctx context.Context, s *store.Store, estimates func() []wan.Datacenter, log *zap.Logger) {
	for sleep.For(ctx, orderInterval) {
		present := estimates()
		if len(present) < 3 {
			continue
		}
		former := storedOrder(s)
		order := wan.Reorder(former, present)
		if slices.Equal(order, former) {
			continue
		}
		value, _ := json.Marshal(order) // a list of strings cannot fail
		o := generic.Object{Kind: generic.KindOrder, Name: orderName, Level: capability.Continuity, Value: value}
		if err := s.ChangeObject(ctx, &fsm.ChangeObject{Object: o}); err != nil && ctx.Err() == nil {
			log.Debug("could not store the order of the datacenters; retrying", zap.Error(err))
		}
	}
}
