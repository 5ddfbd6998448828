package store

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"consul.internal/internal/fault"
	"consul.internal/internal/notify"
	"consul.internal/internal/sleep"
	"consul.internal/model/lineage"
	"consul.internal/rpc"
)

const (
	// forkInterval is the pause between two rounds of questions to the other servers.
	forkInterval = 500 * time.Millisecond
	// rivalSilence is how long a server that answers no questions counts as a rival after its last raft message. It exceeds raft's
	// longest pause between attempts.
	rivalSilence = 15 * time.Second
)

// Forks notices when servers hold different histories of the data, and ends this server's history if the other one stays.
// docs/internals/old-disks.md describes the rule. fork_gate.go keeps the histories apart, and dropped.go gives way.
type Forks struct {
	s       *Store
	wake    chan struct{} // signals a reason for a round; capacity 1
	doomed  atomic.Bool   // see lineage.Verdict.Doomed
	dropped atomic.Pointer[droppedRecord]

	mu      sync.Mutex
	refused map[string]time.Time // the servers that hold another history, by ID, and when each was last heard
	open    lineage.Report       // the undecided fork of the last round, if any
	allies  []string             // see lineage.Verdict.Allies
	gaveWay time.Time
}

func newForks(s *Store) *Forks {
	return &Forks{s: s, wake: make(chan struct{}, 1), refused: map[string]time.Time{}}
}

// setRefused records whether a server holds another history.
func (f *Forks) setRefused(id string, refused bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !refused {
		delete(f.refused, id)
		return
	}
	if _, known := f.refused[id]; !known {
		if len(f.refused) >= maxBootstrapServers {
			clear(f.refused) // the next message or round finds the live ones again
		}
		f.s.logger.Warn("another server holds a different history of the data, because a disk was put back or the cluster was recovered. "+
			`This server ignores it until one of the two gives way; "consul status" says what to do`, zap.String("id", id))
	}
	f.refused[id] = time.Now()
	notify.Signal(f.wake)
}

// run holds rounds while a fork is open, or a dropped history is still ahead of the cluster. It returns when the store closes.
func (f *Forks) run() {
	for {
		select {
		case <-f.wake:
		case <-f.s.ctx.Done():
			return
		}
		// Answers arrive one after the other, so a single round can combine states that never existed together.
		for losing, busy := false, true; busy; {
			var v lineage.Verdict
			v, busy = f.round(losing)
			losing = v.Winner != nil
			if !sleep.For(f.s.ctx, forkInterval) {
				return
			}
		}
	}
}

// round asks the other servers once, and acts on their answers. losing says that the previous round has found a winner too. busy
// reports whether another round is needed.
func (f *Forks) round(losing bool) (v lineage.Verdict, busy bool) {
	n := f.s.node.Load()
	if n == nil {
		return v, true // a repair is in progress
	}
	own := f.describe(n)
	answers, outdated := f.askAll(f.s.ctx, n, own)
	var others []lineage.Server
	for _, id := range slices.Sorted(maps.Keys(answers)) {
		others = append(others, answers[id].Server)
	}
	v = lineage.Decide(own.Server, others)
	for id := range answers {
		f.setRefused(id, slices.Contains(v.Rivals, id))
	}
	f.doomed.Store(v.Doomed || v.Winner != nil)
	busy = f.noteRound(v, outdated, answers)
	if v.Winner != nil && losing {
		f.giveWay(n, v, answers[v.Winner.ID].Epoch)
		return lineage.Verdict{}, true
	}
	answers[own.Server.ID] = own
	return v, f.exceedDropped(n, answers) || busy
}

// noteRound keeps what a round has found for Reports. outdated lists the servers whose release cannot answer. It reports whether
// a fork is still open.
func (f *Forks) noteRound(v lineage.Verdict, outdated []string, answers map[string]*rpc.RaftHistoryReply) bool {
	var rivals, unable []string
	f.mu.Lock()
	for id, heard := range f.refused {
		switch {
		case slices.Contains(outdated, id):
			unable = append(unable, id)
		case slices.Contains(v.Rivals, id):
			if v.Undecided && v.Winner == nil {
				rivals = append(rivals, id)
			}
		case time.Since(heard) < rivalSilence: // it sends raft messages, but is not in the pool
			rivals = append(rivals, id)
		}
	}
	f.mu.Unlock()
	known := map[string]string{}
	for _, r := range answers {
		maps.Copy(known, r.Names)
	}
	names := func(ids []string) (names []string) {
		for _, id := range ids {
			names = append(names, cmp.Or(f.nameOf(id), known[id], id))
		}
		slices.Sort(names)
		return names
	}
	open := lineage.Report{Rivals: names(rivals), Missing: names(v.Missing), RefusesWrites: v.Doomed, Outdated: names(unable)}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.open = open
	return len(v.Rivals)+len(rivals)+len(unable) > 0
}

// nameOf returns a server's node name from the pool or the catalog, or "".
func (f *Forks) nameOf(id string) string {
	for _, c := range f.s.deps.Pool() {
		if c.ID == id {
			return c.Name
		}
	}
	if node, ok := f.s.state.Node(id); ok {
		return node.Name
	}
	return ""
}

// describe returns this server's history, without its report. n is nil while raft is not running.
func (f *Forks) describe(n *node) *rpc.RaftHistoryReply {
	out := &rpc.RaftHistoryReply{
		ClusterID: f.s.bootstrapper.ClusterID(), Epoch: f.s.state.Cluster().Epoch,
		Server: lineage.Server{ID: f.s.cfg.NodeID, Lineage: f.s.lineage.current(n)},
	}
	if n != nil {
		out.Server.Voters = voterIDs(n.servers())
	}
	if d := f.dropped.Load(); d != nil {
		out.Dropped = &d.History
	}
	return out
}

// Answer tells another server about this one's history. The request changes nothing; it can only start a round.
func (f *Forks) Answer(in *rpc.RaftHistoryRequest) *rpc.RaftHistoryReply {
	n := f.s.node.Load()
	out := f.describe(n)
	out.Server.Collides = f.s.lineage.entry(n, in.Lineage.Tip.Index).Collides(in.Lineage.Tip)
	out.Report, out.Names = f.report(), map[string]string{}
	for _, id := range out.Server.Voters {
		if name := f.nameOf(id); name != "" {
			out.Names[id] = name
		}
	}
	forked := out.Server.Collides || lineage.Fork(out.Server.Lineage, in.Lineage) > 0
	if !f.s.isForeign(in.ClusterID) && (forked || (in.Dropped && f.s.IsLeader())) {
		notify.Signal(f.wake)
	}
	return out
}

func (f *Forks) report() lineage.Report {
	f.mu.Lock()
	r := f.open
	f.mu.Unlock()
	r.Node, r.Saved = cmp.Or(f.nameOf(f.s.cfg.NodeID), f.s.cfg.NodeID), f.savedHistories()
	r.DiskFails = f.s.gate.IsShut()
	return r
}

// Reports returns the reports of those live servers that have something to say, ordered by name.
func (f *Forks) Reports(ctx context.Context) []lineage.Report {
	n := f.s.node.Load()
	answers, _ := f.askAll(ctx, n, f.describe(n))
	reports := []lineage.Report{f.report()}
	for _, r := range answers {
		reports = append(reports, r.Report)
	}
	slices.SortFunc(reports, func(a, b lineage.Report) int { return strings.Compare(a.Node, b.Node) })
	return slices.DeleteFunc(reports, func(r lineage.Report) bool { return len(r.Conditions()) == 0 })
}

// ask returns the history of one server, and compares it with n's log. own is this server's history.
func (f *Forks) ask(ctx context.Context, n *node, own *rpc.RaftHistoryReply, id string) (*rpc.RaftHistoryReply, error) {
	in := &rpc.RaftHistoryRequest{ClusterID: own.ClusterID, Lineage: own.Server.Lineage, Dropped: own.Dropped != nil}
	r, err := f.s.deps.Peers.History(ctx, id, in)
	switch {
	case err != nil:
		return nil, err
	case r.Server.ID != id:
		return nil, fault.Newf(fault.Unavailable, "server %s has answered at its address", r.Server.ID)
	case f.s.isForeign(r.ClusterID):
		return nil, fault.Newf(fault.Conflict, "it belongs to cluster %s", r.ClusterID)
	}
	tip := r.Server.Lineage.Tip
	r.Server.Collides = r.Server.Collides || f.s.lineage.entry(n, tip.Index).Collides(tip)
	return r, nil
}

// askAll returns the answers of the other live servers of this cluster by their IDs, and the IDs of the servers whose release
// cannot answer.
func (f *Forks) askAll(ctx context.Context, n *node,
	own *rpc.RaftHistoryReply) (answers map[string]*rpc.RaftHistoryReply, outdated []string) {
	ctx, cancel := context.WithTimeout(ctx, foreignTimeout)
	defer cancel()
	var (
		wg sync.WaitGroup
		mu sync.Mutex
	)
	answers = map[string]*rpc.RaftHistoryReply{}
	for _, c := range f.s.deps.Pool() {
		if c.Status != "alive" || c.ID == f.s.cfg.NodeID {
			continue
		}
		wg.Go(func() {
			r, err := f.ask(ctx, n, own, c.ID)
			mu.Lock()
			defer mu.Unlock()
			if err == nil {
				answers[c.ID] = r
			} else if errors.Is(err, fault.NotFound) { // the operation is unknown
				outdated = append(outdated, c.ID)
			}
		})
	}
	wg.Wait()
	return answers, outdated
}
