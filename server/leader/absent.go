package leader

import (
	"context"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"consul.internal/lan"
	"consul.internal/model/catalog"
	"consul.internal/rpc"
)

// Looker decides which absent nodes may be pinged; see lan.AbsentNodes.
type Looker interface {
	Look(context.Context, []lan.AbsentNode) map[string]lan.Verdict
	Other() *lan.OtherCluster
}

// RestoredNodes keeps a restored cluster from taking the agents of the cluster that saved the snapshot, while that one still runs.
// The zero value lets the leader ping every node.
type RestoredNodes struct {
	// NewLooker returns nil unless the data were restored. It is called for each leader and each restore.
	NewLooker func() Looker

	looker   Looker
	restored uint64 // the result of Reconciler.Restored for looker
	found    atomic.Pointer[rpc.OtherCluster]
}

// OtherCluster returns the running cluster whose client agents the leader leaves alone, or nil.
func (n *RestoredNodes) OtherCluster() *rpc.OtherCluster { return n.found.Load() }

// reset forgets what an earlier leader or restore has found.
func (n *RestoredNodes) reset() {
	n.looker = nil
	n.found.Store(nil)
}

// lastRestore notices the restores during one leadership.
type lastRestore struct {
	known bool
	index uint64    // the last result of Reconciler.Restored
	at    time.Time // when that result changed; zero if it has not
}

func (l *lastRestore) note(index uint64) {
	if l.known && index != l.index {
		l.at = time.Now()
	}
	l.known, l.index = true, index
}

// lookAtAbsent returns the verdicts on the absent members, by name. It returns nil, and so lan.Ping for all, unless the data
// were restored.
func (r *Reconciler) lookAtAbsent(ctx context.Context, members []Member, restored uint64) map[string]lan.Verdict {
	n := r.RestoredNodes
	absent := slices.DeleteFunc(slices.Clone(members), func(m Member) bool { return m.Status != Absent })
	if len(absent) == 0 || restored != n.restored {
		n.reset()
	}
	first := n.looker == nil
	if first && len(absent) > 0 && n.NewLooker != nil {
		n.looker, n.restored = n.NewLooker(), restored
	}
	if n.looker == nil {
		return nil
	}
	var nodes []lan.AbsentNode
	verdicts := make(map[string]lan.Verdict, len(absent))
	for _, m := range absent {
		verdicts[m.Name] = lan.LookAgain
		// A critical node gets no ping, so one look at it is enough for the report. A failed lookup fails the node's probe too.
		if _, check, _ := r.lookup(ctx, m.Name); check != nil && (first || check.Status != catalog.Critical) {
			nodes = append(nodes, lan.AbsentNode{Name: m.Name, Address: m.Address})
		}
	}
	known := n.looker.Other() != nil
	maps.Copy(verdicts, n.looker.Look(ctx, nodes))
	if other := n.looker.Other(); other != nil {
		if !known {
			r.Log.Warn("the restored data belong to a cluster that still runs, so this cluster leaves its agents alone and marks "+
				`their nodes critical; "consul status" says how to take them over`, zap.Strings("servers", other.Servers))
		}
		n.found.Store(describeOther(other, members))
	}
	return verdicts
}

// describeOther returns the report on another cluster. It returns nil if that cluster has no client agent, or if one has joined.
func describeOther(other *lan.OtherCluster, members []Member) *rpc.OtherCluster {
	alive := map[string]bool{}
	for _, m := range members {
		alive[m.ID] = alive[m.ID] || m.Status == Alive
	}
	if len(other.Clients) == 0 || slices.ContainsFunc(other.Clients, func(c lan.Member) bool { return alive[c.ID] }) {
		return nil
	}
	return &rpc.OtherCluster{Servers: other.Servers, Agent: other.Clients[0].AddrPort().String()}
}
