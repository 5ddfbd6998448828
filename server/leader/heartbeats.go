package leader

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/hashicorp/go-memdb"
	"go.uber.org/zap"

	"consul.internal/internal/sleep"
	"consul.internal/model/catalog"
	"consul.internal/model/kv"
	"consul.internal/store"
)

const (
	// heartbeatPause is the time between two scans of the nodes that should send heartbeats.
	heartbeatPause = time.Second
	// heartbeatStall is the longest normal gap between two scans. A longer gap means that this server stalled and missed
	// heartbeats.
	heartbeatStall = 10 * time.Second
)

// Heartbeats marks nodes as stale or critical when their heartbeats stop; see catalog.MetaHeartbeat. Heartbeat times exist only in
// the leader's memory. A new leader therefore leaves a node as it is until a heartbeat arrives or a full timeout has passed.
type Heartbeats struct {
	Store *store.Store
	Log   *zap.Logger

	mu    sync.Mutex
	nodes map[string]heard // nodes that should send heartbeats, by case-folded name; empty on followers
	stale int
}

// heard records when the leader received heartbeats from one node.
type heard struct {
	since time.Time // when this leader began to track the node
	// alive is the time of the last heartbeat, and current of the last heartbeat not flagged as outdated. Zero means none.
	alive, current time.Time
}

// marks says whether a node is stale or critical because of missed heartbeats.
type marks struct {
	stale    string // the value of catalog.MetaStale
	critical bool
}

// Beat records a node's heartbeat. outdated means that the sender is alive, but the node's instances may be out of date.
func (h *Heartbeats) Beat(node string, outdated bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	key := catalog.Fold(node)
	one, ok := h.nodes[key]
	if !ok {
		return
	}
	one.alive = time.Now()
	if !outdated {
		one.current = one.alive
	}
	h.nodes[key] = one
}

// Stale returns how many nodes are marked as stale, or 0 if this server is not the leader.
func (h *Heartbeats) Stale() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.stale
}

// Run updates the stale and critical marks of nodes until ctx is done.
func (h *Heartbeats) Run(ctx context.Context) {
	defer h.listen(nil)
	for looked := time.Now(); ctx.Err() == nil; {
		if time.Since(looked) > heartbeatStall {
			h.listen(nil)
		}
		looked = time.Now()
		ws := memdb.NewWatchSet()
		_, all := h.Store.State().Nodes(ws)
		nodes := h.listen(all)
		for _, n := range nodes {
			if err := h.mark(ctx, n); err != nil && ctx.Err() == nil {
				h.Log.Error("failed to update the status of a node that expects heartbeats; retrying", zap.String("node", n.Name), zap.Error(err))
			}
		}
		sleep.For(ctx, heartbeatPause)
		if len(nodes) == 0 {
			_ = ws.WatchCtx(ctx) // fails only if ctx is done
		}
	}
}

// listen tracks and returns the nodes in all that should send heartbeats. It stops tracking every other node.
func (h *Heartbeats) listen(all []*catalog.Node) (nodes []*catalog.Node) {
	for _, n := range all {
		if _, expected := n.Heartbeat(); expected {
			nodes = append(nodes, n)
		}
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	known := h.nodes
	h.nodes, h.stale = make(map[string]heard, len(nodes)), 0
	for _, n := range nodes {
		key := catalog.Fold(n.Name)
		one, ok := known[key]
		if !ok {
			one.since = time.Now()
		}
		h.nodes[key] = one
		if n.Stale() {
			h.stale++
		}
	}
	return nodes
}

// verdict returns the stale and critical marks that a node should have, given its current marks.
func (one heard) verdict(have marks, criticalAfter time.Duration) marks {
	missed := func(last time.Time, limit time.Duration) bool {
		return min(time.Since(last), time.Since(one.since)) >= limit
	}
	want := have
	switch {
	case missed(one.alive, catalog.HeartbeatStaleAfter):
		want.stale = catalog.StaleSilent
	case missed(one.current, catalog.HeartbeatStaleAfter):
		want.stale = catalog.StaleOutdated
	case !one.current.IsZero():
		want.stale = ""
	}
	switch {
	case criticalAfter > 0 && missed(one.alive, criticalAfter):
		want.critical = true
	case criticalAfter == 0, time.Since(one.current) < catalog.HeartbeatStaleAfter:
		// An outdated heartbeat does not clear the critical mark, because the node may still list dead instances.
		want.critical = false
	}
	return want
}

// mark writes a node's stale and critical marks to the catalog if they have changed.
func (h *Heartbeats) mark(ctx context.Context, n *catalog.Node) error {
	have := marks{stale: n.Meta[catalog.MetaStale]}
	_, have.critical = h.Store.State().Inventory(nil).Check(n.Name, catalog.HeartbeatCheck)
	criticalAfter, _ := n.Heartbeat()
	h.mu.Lock()
	want := h.nodes[catalog.Fold(n.Name)].verdict(have, criticalAfter)
	h.mu.Unlock()
	if want == have {
		return nil
	}
	node := *n
	node.Meta = maps.Clone(n.Meta)
	node.Meta[catalog.MetaStale] = want.stale
	if want.stale == "" {
		delete(node.Meta, catalog.MetaStale)
	}
	check := &kv.CheckOp{Verb: kv.Delete, Check: catalog.Check{
		Node: n.Name, CheckID: catalog.HeartbeatCheck, Name: "Heartbeat", Status: catalog.Critical,
		Output: "No heartbeat for " + criticalAfter.String() + ": start the program that registers this node, or deregister the node",
	}}
	if want.critical {
		check.Verb = kv.Set
	}
	if _, err := h.Store.Transact(ctx, []kv.Op{{Node: &kv.NodeOp{Verb: kv.CAS, Node: node}}, {Check: check}}); err != nil {
		return err
	}
	log := h.Log.With(zap.String("node", n.Name))
	switch {
	case want.critical:
		log.Warn("a node sends no heartbeats, so its instances are critical; start the program that registers it, or deregister it")
	case want.stale != "":
		log.Warn("a node is not kept up to date, so its instances are stale; see the log of the program that registers it",
			zap.String("reason", want.stale))
	default:
		log.Info("a node is kept up to date again")
	}
	return nil
}
