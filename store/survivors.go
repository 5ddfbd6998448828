package store

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"consul.internal/rpc"
)

// survivors keeps an empty server from founding a cluster beside data that it has met.
//
// A recovery begins by stopping the servers that still have data. To the empty replacements, that looks like a total loss, after which
// they should bootstrap. They can tell the two apart only if a survivor has answered them. Gossip is no proof, because client agents list
// dead servers as alive for some seconds.
//
// Nothing is saved. The wait ends when the survivor leaves the pool or returns empty, and when this process ends.
type survivors struct {
	s *Store

	mu  sync.Mutex
	met map[string]bool // the IDs of the servers that had data when they last answered
}

// run asks the servers of the pool whether they have data, for as long as the log of n is empty.
func (v *survivors) run(n *node) {
	tick := time.NewTicker(bootstrapInterval)
	defer tick.Stop()
	for n.LastIndex() == 0 {
		v.meet(v.s.ctx)
		select {
		case <-tick.C:
		case <-n.gone:
			return
		case <-v.s.ctx.Done():
			return
		}
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	v.met = nil
}

// meet asks each live server whose gossip tags differ from its last answer. A starting server may announce its cluster late, so only
// its own answer ends the wait.
func (v *survivors) meet(ctx context.Context) {
	changed := func(c Candidate) bool { return v.hasData(c.ID) != (c.ClusterID != "") }
	v.askLive(ctx, changed, func(c Candidate, r *rpc.RaftStatsReply) {
		if v.met == nil {
			v.met = map[string]bool{}
		}
		if r.LastIndex > 0 {
			v.met[c.ID] = true
		} else {
			delete(v.met, c.ID)
		}
	})
}

// askLive asks the other live servers that match for their statistics, all at once. It calls note for each answer, with v.mu held.
func (v *survivors) askLive(ctx context.Context, match func(Candidate) bool, note func(Candidate, *rpc.RaftStatsReply)) {
	var wg sync.WaitGroup
	defer wg.Wait()
	for _, c := range v.s.deps.Pool() {
		if c.Status != "alive" || v.s.HasID(c.ID) || !match(c) {
			continue
		}
		wg.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, askTimeout)
			defer cancel()
			if r, err := v.s.deps.Peers.Stats(ctx, c.ID); err == nil {
				v.mu.Lock()
				defer v.mu.Unlock()
				note(c, r)
			}
		})
	}
}

func (v *survivors) hasData(id string) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.met[id]
}

// awaited returns the sorted names of the servers that have shown their data, and have not left. One that has restarted as a client
// agent still has those data. Its leave does not count, because a client agent leaves at every stop.
func (v *survivors) awaited() (names []string) {
	v.mu.Lock()
	unlisted := maps.Clone(v.met)
	v.mu.Unlock()
	for _, c := range v.s.deps.Pool() {
		if unlisted[c.ID] && c.Status != "left" {
			names = append(names, c.Name)
		}
		delete(unlisted, c.ID)
	}
	for id := range unlisted {
		if name := v.s.deps.MemberName(id); name != "" {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// refusal returns why this server takes part in no bootstrap, or "". Every founder checks that, because the coordinator may not know
// all servers yet. restores is set for a bootstrap from an archive, by which the operator has given up the stopped servers.
func (v *survivors) refusal(restores bool) string {
	if why := liveCluster(v.s.deps.Pool()); why != "" {
		return why
	}
	if names := v.awaited(); len(names) > 0 && !restores {
		return fmt.Sprintf(`server %s has the cluster's data, so start or recover it; "consul status" says what to do if it is lost`, names[0])
	}
	return ""
}

// AwaitedSurvivors returns the sorted names of the stopped servers for whose data the empty servers wait. It asks the other empty
// servers too, because one that has started later has never met the survivors.
func (s *Store) AwaitedSurvivors(ctx context.Context) []string {
	pool := s.deps.Pool()
	restores := func(c Candidate) bool { return c.Status == "alive" && c.Restore }
	if s.Index() > 0 || liveCluster(pool) != "" || slices.ContainsFunc(pool, restores) {
		return nil
	}
	names := s.survivors.awaited()
	all := func(Candidate) bool { return true }
	s.survivors.askLive(ctx, all, func(_ Candidate, r *rpc.RaftStatsReply) { names = append(names, r.Survivors...) })
	slices.Sort(names)
	return slices.Compact(names)
}
