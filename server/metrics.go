package server

import (
	"slices"
	"strings"
	"time"

	"consul.internal/internal/metrics"
	"consul.internal/model/catalog"
	"consul.internal/model/configentry"
	"consul.internal/rpc"
	"consul.internal/server/replication"
)

// PublishMetrics registers the metrics of raft, of the state and of replication, which are computed at collection time.
func (s *Server) PublishMetrics(r *metrics.Registry) {
	r.Counter("raft.verify_leader") // register now, so that it reads 0 before first use, as in earlier releases
	r.Timer(metrics.RPCConsistentRead)
	dc := metrics.Label{Name: "datacenter", Value: s.Config.Datacenter}
	r.OnCollect(func() { s.publishRaft(r) })
	r.OnCollect(func() { s.publishCatalog(r, dc) })
	r.OnCollect(func() { s.publishDrains(r, dc) })
	r.OnCollect(func() { s.publishRemovals(r, dc) })
	r.OnCollect(func() { s.publishExternal(r) })
	r.OnCollect(func() { s.Enrolment.PublishMetrics(r) })
	r.OnCollect(func() { s.Zones.PublishSecondaries(r, dc) })
	r.OnCollect(s.keyCount(r, dc))
	s.publishHealth(r, dc)
	s.publishSingleTags(r)
	s.publishDisconnected(r, dc)
	federation := &federationGauges{r: r, labeled: map[string]bool{}}
	r.OnCollect(func() { federation.publish(s.localOverview()) })
	r.OnCollect(func() { r.Gauge(metrics.ReplicationStopped).SetBool(s.Replicator.ReplicationStopped()) })
	r.OnCollect(func() {
		if !s.IsPrimary() || s.PromotionRecord() != nil { // a promoted primary must still publish, to reset its lag gauge
			collectCopies(r, s.Replicator.Replications())
		}
	})
}

func (s *Server) publishRaft(r *metrics.Registry) {
	leads, f := s.Store.IsLeader(), s.Store.RaftStatus()
	r.Gauge(metrics.ServerIsLeader).SetBool(leads)
	r.Gauge(metrics.ServerLeaderKnown).SetBool(f.LeaderKnown)
	differing := 0.0
	if leads {
		differing = float64(s.Store.Comparer().Diverged())
	}
	r.Gauge(metrics.StateDiffering).Set(differing)
	r.Gauge(metrics.RaftAppliedIndex).Set(float64(f.Applied))
	r.Gauge(metrics.RaftLastIndex).Set(float64(f.Last))
	r.Gauge(metrics.RaftPeers).Set(float64(f.Peers))
	r.Gauge(metrics.RaftDiskHung).SetBool(f.Hung)
	healthy, spare := r.Gauge(metrics.AutopilotHealthy), r.Gauge(metrics.AutopilotTolerance)
	if h, err := s.Store.Autopilot().Health(); err == nil {
		healthy.SetBool(h.Healthy)
		spare.Set(float64(h.FailureTolerance))
	} else { // autopilot health is known only on the leader
		healthy.Unset()
		spare.Unset()
	}
}

func (s *Server) publishCatalog(r *metrics.Registry, dc metrics.Label) {
	_, counts := s.Store.State().Counts(nil)
	u := rpc.UsageOf(counts)
	r.Gauge(metrics.StateNodes, dc).Set(float64(u.Nodes))
	r.Gauge(metrics.StateServices, dc).Set(float64(u.Services))
	r.Gauge(metrics.StateServiceInstance, dc).Set(float64(u.ServiceInstances))
	r.Gauge(metrics.StateBillable, dc).Set(float64(u.BillableServiceInstances))
	for kind, n := range u.ConnectServiceInstances {
		r.Gauge(metrics.StateConnect, dc, metrics.Label{Name: "kind", Value: kind}).Set(float64(n))
	}
	_, entries := s.Store.State().ConfigEntries().List(nil, "")
	kinds := map[string]int{}
	for _, kind := range configentry.Kinds() {
		kinds[kind] = 0
	}
	for _, e := range entries {
		kinds[e.Kind]++
	}
	for kind, n := range kinds {
		r.Gauge(metrics.StateConfigEntries, dc, metrics.Label{Name: "kind", Value: kind}).Set(float64(n))
	}
}

func (s *Server) publishDrains(r *metrics.Registry, dc metrics.Label) {
	_, all := s.Store.State().Drains(nil)
	active := catalog.ActiveDrains(all, time.Now())
	r.Gauge(metrics.DrainsActive, dc).Set(float64(len(active)))
	if next := r.Gauge(metrics.DrainsNextEnd, dc); len(active) > 0 {
		next.Set(time.Until(active[0].Until).Seconds())
	} else {
		next.Unset()
	}
}

// keyCount returns a collector for the number of KV keys. Counting takes linear time, so it recounts
// at most once per metrics.Interval, and only after a write.
func (s *Server) keyCount(r *metrics.Registry, dc metrics.Label) func() {
	var counted time.Time
	var at uint64
	return func() {
		now, index := time.Now(), s.Store.Index()
		if now.Sub(counted) < metrics.Interval || (index == at && !counted.IsZero()) {
			return
		}
		counted, at = now, index
		r.Gauge(metrics.StateKeys, dc).Set(float64(s.Store.State().Keys().Count()))
	}
}

// collectCopies publishes the state of the replication from the primary datacenter.
func collectCopies(r *metrics.Registry, copies []replication.ReplicationStatus) {
	for _, what := range metrics.Replicated() {
		var c replication.ReplicationStatus
		lag := time.Duration(0)
		if i := slices.IndexFunc(copies, func(c replication.ReplicationStatus) bool {
			return strings.ReplaceAll(strings.ToLower(c.What), " ", "-") == what
		}); i >= 0 {
			c = copies[i]
			lag = c.Lag(time.Now())
		}
		r.Gauge(metrics.Replication(what, metrics.ReplicationStatus)).SetBool(c.Current)
		r.Gauge(metrics.Replication(what, metrics.ReplicationIndex)).Set(float64(c.Index))
		r.Gauge(metrics.Replication(what, metrics.ReplicationLag)).Set(lag.Seconds())
	}
}
