package leader

import (
	"context"
	"slices"
	"time"

	"github.com/hashicorp/go-memdb"
	"go.uber.org/zap"

	"consul.internal/internal/sleep"
	"consul.internal/model/catalog"
	"consul.internal/store"
)

// gracePause is the minimum time between two scans of the critical checks. It can lengthen a grace period, but never shortens one.
const gracePause = 250 * time.Millisecond

// Grace ends the sessions of nodes that stay unresponsive for the grace period. The state store needs no flag for a running grace
// period: if a session still exists while its serfHealth check is critical, it is in its grace period.
type Grace struct {
	Store *store.Store
	// Period is how long a node is critical before its sessions end. A new leader restarts the period.
	Period time.Duration
	Log    *zap.Logger
}

// silence identifies one outage of a node. The index distinguishes successive outages.
type silence struct {
	node  string
	index uint64 // raft index of the write that marked the node critical
}

// Run ends sessions as their grace period expires, until ctx is done.
func (g *Grace) Run(ctx context.Context) {
	due := map[silence]time.Time{}
	for ctx.Err() == nil {
		ws := memdb.NewWatchSet()
		due = g.scan(ws, due)
		for s, at := range due {
			if !time.Now().Before(at) {
				g.end(ctx, s.node)
			}
		}
		sleep.For(ctx, gracePause)
		if len(due) == 0 {
			_ = ws.WatchCtx(ctx) // fails only if ctx is done
		}
	}
}

// scan returns the end of the grace period for each critical node that still has sessions. known is the previous result, whose
// deadlines are carried over.
func (g *Grace) scan(ws memdb.WatchSet, known map[silence]time.Time) map[silence]time.Time {
	due := map[silence]time.Time{}
	_, critical := g.Store.State().ChecksInState(ws, catalog.Critical)
	for _, c := range critical {
		if c.CheckID != catalog.SerfHealth || len(g.sessions(c.Node)) == 0 {
			continue
		}
		s := silence{c.Node, c.ModifyIndex}
		at, ok := known[s]
		if !ok {
			at = time.Now().Add(g.Period)
		}
		due[s] = at
	}
	return due
}

// sessions returns the IDs of a node's sessions that depend on its serfHealth check.
func (g *Grace) sessions(node string) (ids []string) {
	_, all := g.Store.State().Sessions().OfNode(nil, node)
	for _, s := range all {
		if s.DependsOn(catalog.SerfHealth, catalog.EqualFold) {
			ids = append(ids, s.ID)
		}
	}
	return ids
}

// end destroys a node's sessions if the node is still critical. The node may have recovered since the scan.
func (g *Grace) end(ctx context.Context, node string) {
	all := g.sessions(node)
	_, checks := g.Store.State().NodeChecks(nil, node)
	silent := func(c *catalog.Check) bool { return c.CheckID == catalog.SerfHealth && c.Status == catalog.Critical }
	if !slices.ContainsFunc(checks, silent) {
		return
	}
	for ids := range slices.Chunk(all, maxEnds) {
		if err := g.Store.DestroySessions(ctx, ids...); err != nil {
			if ctx.Err() == nil {
				g.Log.Error("failed to end the sessions of a silent node; retrying", zap.String("member", node), zap.Error(err))
				sleep.For(ctx, endRetry)
			}
			return
		}
	}
	g.Log.Info("ended the sessions of a member that stayed silent for session_grace",
		zap.String("member", node), zap.Int("sessions", len(all)), zap.Duration("session_grace", g.Period))
}
