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

// gracePause is the least time between two scans of the critical checks. It can lengthen a grace
// period, but never shortens one.
const gracePause = 250 * time.Millisecond

// Grace ends the sessions of nodes that stay silent. The state needs no mark for them: only grace lets
// a session outlive the failure of a check that it depends on.
type Grace struct {
	Store *store.Store
	// Period is how long a node is critical before its sessions end. A new leader starts it again.
	Period time.Duration
	Log    *zap.Logger
}

// silence is one outage of a node. The node's next outage has another index.
type silence struct {
	node  string
	index uint64 // of the write that marked the node critical
}

// Run ends sessions as their grace runs out, until ctx is done.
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

// scan returns the deadline of each silent node that has sessions in grace.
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

// sessions returns the IDs of those sessions of a node that depend on its being alive.
func (g *Grace) sessions(node string) (ids []string) {
	_, all := g.Store.State().Sessions().OfNode(nil, node)
	for _, s := range all {
		if s.DependsOn(catalog.SerfHealth, catalog.EqualFold) {
			ids = append(ids, s.ID)
		}
	}
	return ids
}

// end destroys the sessions of a node, unless it has returned while those of other nodes were ended.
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
