package main

import (
	"context"
	"net/http"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"consul.internal/internal/client/consulhttp"
	"consul.internal/model/catalog"
)

// heartbeatEvery is the interval between heartbeats. heartbeatTimeout is the time limit for sending one.
const heartbeatEvery, heartbeatTimeout = 2 * time.Second, 5 * time.Second

// cutOffAfter is how long the active replica tries to reach the Consul leader before it gives up the Lease. It is short enough for
// another replica to take over before the instances turn stale.
const cutOffAfter = 10 * time.Second

// support records whether the agent and the Consul leader support heartbeats. Zero means not yet known.
type support int32

const (
	supported support = iota + 1
	unsupported
)

// heartbeat periodically tells the Consul leader that this program is alive. Without heartbeats, the leader marks the cluster's
// node stale and then critical; see catalog.MetaHeartbeat.
type heartbeat struct {
	consul agent
	node   string
	log    *zap.Logger
	early  chan struct{} // asks for a heartbeat at once

	state    atomic.Int32
	failures atomic.Uint64
	cutOff   atomic.Bool // no heartbeat has reached a leader for cutOffAfter
}

func (h *heartbeat) support() support { return support(h.state.Load()) }

// run sends heartbeats until ctx is done. It calls changed whenever the result of h.support changes.
func (h *heartbeat) run(ctx context.Context, current func() status, changed func()) {
	var accepted time.Time
	reached := time.Now()
	var failing bool
	for ; ctx.Err() == nil; h.pause(ctx) {
		// A standby replica sends heartbeats only if it cannot use the Lease. During an API server outage no replica is active, and
		// these heartbeats keep the instances from turning critical.
		s := current()
		if !s.Active && s.LeaseError == "" {
			reached = time.Now()
			continue
		}
		err := h.send(ctx, s)
		if code := consulhttp.Status(err).Code; err == nil || (code != 0 && code < http.StatusInternalServerError) {
			reached = time.Now()
		}
		h.cutOff.Store(time.Since(reached) >= cutOffAfter)
		was, now := h.support(), h.support()
		switch {
		case ctx.Err() != nil:
			return
		case err == nil:
			accepted, failing, now = time.Now(), false, supported
		case consulhttp.Status(err).Code != http.StatusNotFound:
			h.failures.Add(1)
			if !failing {
				h.log.Warn("cannot send heartbeats, so the instances turn stale and later critical; check the agent and the token",
					zap.String("node", h.node), zap.Error(err))
			}
			failing = true
		case time.Since(accepted) > catalog.HeartbeatStaleAfter/2:
			// Only a persistent 404 counts, because a load balancer may alternate between old and new agents.
			now = unsupported
		}
		if now == was {
			continue
		}
		if now == unsupported {
			h.log.Warn("the agent or the leader takes no heartbeats, so nothing notices if this program dies; upgrade them",
				zap.String("node", h.node))
		}
		h.state.Store(int32(now))
		changed()
	}
}

func (h *heartbeat) pause(ctx context.Context) {
	select {
	case <-time.After(heartbeatEvery):
	case <-h.early:
	case <-ctx.Done():
	}
}

func (h *heartbeat) send(ctx context.Context, s status) error {
	ctx, cancel := context.WithTimeout(ctx, heartbeatTimeout)
	defer cancel()
	body := map[string]any{"Node": h.node, "Outdated": !s.current()}
	if s.ClusterID != "" {
		body["Meta"] = map[string]string{catalog.MetaKubernetes: s.ClusterID}
	}
	_, err := h.consul.do(ctx, http.MethodPut, "/v1/catalog/heartbeat", body, nil)
	return err
}
