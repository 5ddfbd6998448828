package store

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"

	"consul.internal/rpc"
)

const (
	// rejoinInterval is how often a rejoining server asks the other servers for their raft state.
	rejoinInterval = 500 * time.Millisecond
	// rejoinWait is how long a rejoining server waits before it takes part in elections. The wait restarts whenever the gossip pool
	// shows a leader or a new server. It allows for a few join attempts, and for an election among servers that may have replaced
	// this one.
	rejoinWait = 5 * time.Second
)

// rejoin keeps a server out of elections after a downtime longer than Config.RejoinAgeMax, until it receives an entry from a
// current leader. A recovery or a restore may have replaced the server meanwhile. raft cannot know that, so a majority of the
// former voters would elect a second leader and bring back old data.
//
// Withholding votes never endangers raft's safety. If the whole cluster was down, no replacement shows up in the gossip pool, and
// the servers elect a leader after rejoinWait.
type rejoin struct {
	s       *Store
	verdict atomic.Pointer[rejoinVerdict] // nil unless this server is rejoining
}

// rejoinVerdict says which candidates, including itself, a rejoining server may vote for.
type rejoinVerdict struct {
	objection error  // if not nil, why the server votes for nobody
	term      uint64 // the highest log term seen among the peers; a candidate's log must reach it
	holder    string // name of a server whose log reaches term
}

// rejoinPeer is another live server of the pool, with its answer to Peers.Stats.
type rejoinPeer struct {
	Candidate
	lastTerm  uint64 // 0 if it did not answer, or has an empty log
	hasLeader bool   // the peer is the leader, or has had recent contact with one
	gaveWay   bool   // the peer has dropped another history, so its log may be empty although it answers
}

var (
	errRejoinAlone = errors.New(`no other server of its cluster answers: start them, or use "consul join"`)
	errRejoinWait  = errors.New("it is still looking for a leader in the gossip pool")
)

// open decides how a server with the given raft configuration starts. It must be called before raft
// starts.
func (r *rejoin) open(config raft.Configuration) error {
	cfg, down := &r.s.cfg, r.s.downtime()
	if down <= cfg.RejoinAgeMax || len(config.Servers) == 0 {
		return nil
	}
	others := slices.ContainsFunc(config.Servers, func(sv raft.Server) bool {
		return sv.Suffrage == raft.Voter && string(sv.ID) != cfg.NodeID
	})
	if others && cfg.RefuseOldData {
		return fmt.Errorf("refusing to rejoin cluster because server has been offline for more than the configured server_rejoin_age_max "+
			"(%s) - the data in %s were last used %s ago: raise or remove server_rejoin_age_max to start with them. "+
			"Only if the other servers have a leader may you empty the directory instead, to join as a new server",
			cfg.RejoinAgeMax, cfg.DataDir, down.Round(time.Hour))
	}
	next := "it is the only voter, and starts with these data"
	if others {
		next = "it takes part in elections only if no other servers have replaced it"
		r.verdict.Store(&rejoinVerdict{objection: errRejoinWait})
	}
	r.s.logger.Warn("this server's data were last used longer ago than server_rejoin_age_max; "+next,
		zap.String("directory", cfg.DataDir), zap.Duration("downtime", down.Round(time.Hour)))
	return nil
}

// run keeps r.verdict up to date. It returns when this server has rejoined or the store closes.
func (r *rejoin) run() {
	tick := time.NewTicker(rejoinInterval)
	defer tick.Stop()
	var (
		seen       = map[string]bool{} // IDs of the servers that have answered
		lastChange time.Time           // when an objection or a new server was last seen
		logged     string
	)
	for r.verdict.Load() != nil {
		select {
		case <-tick.C:
		case <-r.s.ctx.Done():
			return
		}
		n := r.s.node.Load()
		if n == nil {
			continue // a repair is in progress
		}
		term := lastTerm(n)
		if r.s.LeaderID() != "" && term == n.CurrentTerm() {
			r.s.logger.Info("this server has rejoined its cluster after a long downtime")
			r.verdict.Store(nil)
			return
		}
		peers := r.askPeers(n)
		v := r.verdict.Load().next(r.s.ClusterID(), n.GetConfiguration().Configuration(), term, peers)
		if err := v.check(term); err != nil && err.Error() != logged {
			logged = err.Error()
			r.s.logger.Warn(`this server does not campaign after its long downtime; see "After a long downtime" in docs/guides/recovery.md`,
				zap.Error(err))
		}
		for _, p := range peers {
			if p.lastTerm > 0 && !seen[p.ID] {
				seen[p.ID], lastChange = true, time.Now()
			}
		}
		if v.objection != nil {
			lastChange = time.Now()
		} else if time.Since(lastChange) < rejoinWait {
			v.objection = errRejoinWait
		}
		r.verdict.Store(&v)
	}
}

// askPeers returns the other live servers with their raft state, ordered by name. Their state shows whether this server was
// replaced or the whole cluster was switched off, which the age of the local data cannot tell. askPeers uses autopilot's stats
// call, which every release supports.
func (r *rejoin) askPeers(n *node) []rejoinPeer {
	ctx, cancel := context.WithTimeout(r.s.ctx, foreignTimeout)
	defer cancel()
	d := &delegate{s: r.s}
	stats := d.FetchServerStats(ctx, d.KnownServers())
	histories, _ := r.s.forks.askAll(r.s.ctx, n, r.s.forks.describe(n), r.s.forks.inPool())
	var peers []rejoinPeer
	for _, c := range r.s.deps.Pool() {
		if c.Status != "alive" || c.ID == r.s.cfg.NodeID {
			continue
		}
		gaveWay := func(h *rpc.RaftHistoryReply) bool { return h.Server.ID == c.ID && h.Dropped != nil }
		p := rejoinPeer{Candidate: c, gaveWay: slices.ContainsFunc(histories, gaveWay)}
		if st := stats[raft.ServerID(c.ID)]; st != nil {
			p.lastTerm, p.hasLeader = st.LastTerm, st.LastContact >= 0 && st.LastContact < n.deps.rc.HeartbeatTimeout
		}
		peers = append(peers, p)
	}
	for _, c := range r.s.deps.Outsiders(r.s.ctx) { // one of them may have replaced this cluster
		peers = append(peers, rejoinPeer{Candidate: c})
	}
	slices.SortFunc(peers, func(a, b rejoinPeer) int { return strings.Compare(a.Name, b.Name) })
	return peers
}

// next decides again, from the peers' state, whether this server may take part in elections. cluster, config and term are this
// server's cluster ID, raft configuration and last log term. next never lowers v.term, because a peer's newer data still exist
// after that peer stops.
func (v rejoinVerdict) next(cluster string, config raft.Configuration, term uint64, peers []rejoinPeer) rejoinVerdict {
	v.objection = errRejoinAlone
	for _, p := range peers {
		if p.lastTerm > 0 || p.gaveWay {
			v.objection = nil
		}
		// A non-voter's term does not count: it may have an uncommitted entry, and is never elected.
		nonVoter := func(sv raft.Server) bool { return string(sv.ID) == p.ID && sv.Suffrage != raft.Voter }
		if p.lastTerm > v.term && !slices.ContainsFunc(config.Servers, nonVoter) {
			v.term, v.holder = p.lastTerm, p.Name
		}
	}
	for _, p := range peers {
		if err := p.objection(cluster, config, max(term, v.term)); err != nil {
			v.objection = err
			break
		}
	}
	return v
}

// objection returns an error if p's state is a reason to stay out of all elections. latest is the highest term known in any
// server's log.
func (p rejoinPeer) objection(cluster string, config raft.Configuration, latest uint64) error {
	member := slices.ContainsFunc(config.Servers, func(sv raft.Server) bool { return string(sv.ID) == p.ID })
	switch {
	case cluster != "" && p.ClusterID != "" && p.ClusterID != cluster:
		return fmt.Errorf("server %s belongs to another cluster: stop the servers of the one that you do not keep", p.Name)
	case p.hasLeader && p.lastTerm >= latest:
		// The peer has a leader, so no election is needed, even if this server is still a member. A leader with an older log does
		// not count, because it was elected by servers that have been replaced.
		return fmt.Errorf("server %s has a leader, which adds this server if it can reach it", p.Name)
	case !member && p.ClusterID != "" && p.lastTerm == 0 && !p.gaveWay:
		return fmt.Errorf("server %s has joined the cluster since and does not answer: check its server port and TLS", p.Name)
	}
	return nil
}

// check returns an error if the verdict forbids a candidate whose log ends in the given term.
func (v *rejoinVerdict) check(term uint64) error {
	if v.objection == nil && term < v.term {
		return fmt.Errorf("server %s has newer data: start the servers of its cluster, or recover from that server", v.holder)
	}
	return v.objection
}

// checkVote returns an error if this server must stay out of an election, both as candidate and as voter. term is the term of the
// candidate's last log entry.
func (r *rejoin) checkVote(term uint64) error {
	if v := r.verdict.Load(); v != nil {
		if err := v.check(term); err != nil {
			return fmt.Errorf("server %s stays out of this election after its long downtime: %w", r.s.cfg.NodeID, err)
		}
	}
	return nil
}
