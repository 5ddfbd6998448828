package store

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	autopilot "github.com/hashicorp/raft-autopilot"
	"go.uber.org/zap"

	"consul.internal/internal/fault"
	"consul.internal/internal/logx"
	"consul.internal/model/catalog"
	"consul.internal/rpc"
	"consul.internal/store/fsm"
	"consul.internal/store/transport"
)

const (
	// autopilotUpdate is how often autopilot polls the servers' health. Each request times out
	// after half this interval.
	autopilotUpdate = time.Second
	// autopilotReconcile is how often autopilot looks for servers to promote or remove. The
	// stabilization time, not this interval, determines how soon a server is promoted.
	autopilotReconcile = time.Second
)

// defaultAutopilot returns Consul's default autopilot settings.
func defaultAutopilot() catalog.Autopilot {
	return catalog.Autopilot{
		CleanupDeadServers: true, LastContactThreshold: 200 * time.Millisecond, MaxTrailingLogs: 250,
		ServerStabilizationTime: 10 * time.Second,
	}
}

// Autopilot promotes servers that have caught up and removes dead ones. It is active only on the
// leader.
type Autopilot struct {
	s  *Store
	mu sync.Mutex
	ap *autopilot.Autopilot // nil unless this server is the leader
}

func newAutopilot(s *Store) *Autopilot { return &Autopilot{s: s} }

// Run runs autopilot until ctx is done. It must run only on the leader; see RunLeader.
func (a *Autopilot) Run(ctx context.Context) {
	n := a.s.node.Load()
	p := &promoter{s: a.s, n: n, size: newClusterSize(a.s, n.servers())}
	ap := autopilot.New(autopilotRaft{n, a.s}, &delegate{s: a.s},
		autopilot.WithLogger(logx.HCLog(a.s.logger)), autopilot.WithPromoter(p),
		autopilot.WithUpdateInterval(autopilotUpdate), autopilot.WithReconcileInterval(autopilotReconcile))
	a.mu.Lock()
	a.ap = ap
	a.mu.Unlock()
	ap.Start(ctx)
	<-ctx.Done()
	<-ap.Stop()
	a.mu.Lock()
	a.ap = nil
	a.mu.Unlock()
}

// Config returns autopilot's configuration, from this server's state.
func (a *Autopilot) Config() catalog.Autopilot {
	c := a.s.state.Cluster().Autopilot
	if c == nil {
		return a.s.cfg.Autopilot
	}
	return *c
}

// SetConfig replaces the autopilot configuration and reports whether it did. If cas is true, the
// update happens only if c.ModifyIndex matches the stored configuration.
func (a *Autopilot) SetConfig(ctx context.Context, c catalog.Autopilot, cas bool) (bool, error) {
	if c.LastContactThreshold < 0 || c.ServerStabilizationTime < 0 {
		return false, fault.Newf(fault.Invalid, "LastContactThreshold and ServerStabilizationTime of autopilot must not be negative")
	}
	set, _, err := a.s.apply(ctx, fsm.TypeAutopilot, fsm.SetAutopilot{Config: c, CAS: cas})
	if err != nil {
		return false, err
	}
	ok, _ := set.(bool)
	return ok, nil
}

// Health returns the health of the servers. It works only on the leader.
func (a *Autopilot) Health() (*rpc.AutopilotHealthReply, error) {
	st, err := a.currentState()
	if err != nil {
		return nil, err
	}
	ids := make([]raft.ServerID, 0, len(st.Servers))
	for id := range st.Servers {
		ids = append(ids, id)
	}
	autopilot.SortServers(ids, st)
	out := &rpc.AutopilotHealthReply{Healthy: st.Healthy, FailureTolerance: st.FailureTolerance, Servers: []rpc.AutopilotServer{}}
	for _, id := range ids {
		out.Servers = append(out.Servers, autopilotServer(st.Servers[id]))
	}
	return out, nil
}

// State returns autopilot's detailed view of the cluster. It works only on the leader.
func (a *Autopilot) State() (*rpc.AutopilotStateReply, error) {
	st, err := a.currentState()
	if err != nil {
		return nil, err
	}
	out := &rpc.AutopilotStateReply{
		Healthy: st.Healthy, FailureTolerance: st.FailureTolerance, Leader: string(st.Leader),
		Servers: map[string]rpc.AutopilotServer{}, Voters: []string{},
	}
	for id, sv := range st.Servers {
		out.Servers[string(id)] = autopilotServer(sv)
	}
	for _, id := range st.Voters {
		out.Voters = append(out.Voters, string(id))
	}
	return out, nil
}

func (a *Autopilot) currentState() (*autopilot.State, error) {
	if !a.s.IsLeader() {
		return nil, a.s.notLeader()
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.ap == nil {
		return nil, fault.Newf(fault.Unavailable, "autopilot is still starting on this leader; try again in a few seconds")
	}
	return a.ap.GetState(), nil
}

// lastIndex returns the last index of a server's log, or 0 if it is unknown.
func (a *Autopilot) lastIndex(id string) uint64 {
	n := a.s.node.Load()
	if id == a.s.cfg.NodeID && n != nil {
		return n.LastIndex()
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.ap != nil {
		if sv := a.ap.GetState().Servers[raft.ServerID(id)]; sv != nil {
			return sv.Stats.LastIndex
		}
	}
	return 0
}

func autopilotServer(s *autopilot.ServerState) rpc.AutopilotServer {
	return rpc.AutopilotServer{
		ID: string(s.Server.ID), Name: s.Server.Name, Address: string(s.Server.Address),
		NodeStatus: string(s.Server.NodeStatus), Version: s.Server.Version, Meta: s.Server.Meta,
		LastContact: s.Stats.LastContact, LastTerm: s.Stats.LastTerm, LastIndex: s.Stats.LastIndex,
		Healthy: s.Health.Healthy, StableSince: s.Health.StableSince, Status: string(s.State),
		Voter: s.HasVotingRights(), Leader: s.State == autopilot.RaftLeader, NodeType: string(s.Server.NodeType),
	}
}

// autopilotRaft wraps raft for autopilot, so that its changes of membership exclude all others, and return when the store closes.
// raft never completes futures that are still queued at shutdown (see await), which would block autopilot, and therefore Close,
// forever.
type autopilotRaft struct {
	*node
	s *Store
}

func (r autopilotRaft) AddNonvoter(id raft.ServerID, addr raft.ServerAddress, _ uint64, _ time.Duration) raft.IndexFuture {
	return outcome{r.s.Members().AddServer(r.s.ctx, string(id), string(addr), false)}
}

// AddVoter promotes a server that is still a member. Autopilot acts on state that is up to a second old. raft's own AddVoter could
// therefore re-add a server that has left, as a voter that never answers, or restore a server's old address.
func (r autopilotRaft) AddVoter(id raft.ServerID, _ raft.ServerAddress, _ uint64, _ time.Duration) raft.IndexFuture {
	return outcome{r.s.Members().PromoteServer(r.s.ctx, string(id))}
}

// outcome is an already completed raft.IndexFuture. Autopilot reads only its error.
type outcome struct{ err error }

func (o outcome) Error() error { return o.err }

func (outcome) Index() uint64 { return 0 }

func (r autopilotRaft) DemoteVoter(id raft.ServerID, _ uint64, _ time.Duration) raft.IndexFuture {
	m := r.s.Members()
	n, _, end, err := m.beginChange(r.s.ctx)
	if err != nil {
		return outcome{err}
	}
	defer end()
	return outcome{m.awaitChange(r.s.ctx, n, n.DemoteVoter(id, 0, 0))}
}

func (r autopilotRaft) RemoveServer(id raft.ServerID, _ uint64, _ time.Duration) raft.IndexFuture {
	if r.s.HasID(string(id)) {
		return outcome{errors.New("the leader does not remove itself")} // see Members.RemoveServer
	}
	return outcome{r.s.Members().RemoveServer(r.s.ctx, string(id))}
}

// delegate implements autopilot.ApplicationIntegration for a Store.
type delegate struct{ s *Store }

func (p *delegate) AutopilotConfig() *autopilot.Config {
	c := p.s.autopilot.Config()
	return &autopilot.Config{
		CleanupDeadServers: c.CleanupDeadServers, MaxTrailingLogs: c.MaxTrailingLogs,
		MinQuorum: max(c.MinQuorum, uint(p.s.configuredSize())), ServerStabilizationTime: c.ServerStabilizationTime,
		LastContactThreshold: c.LastContactThreshold + transport.IdleInterval, // allow for an idle leader's pause between messages
	}
}

func (p *delegate) NotifyState(st *autopilot.State) { p.s.Members().tidyRemoved(st) }

func (p *delegate) KnownServers() map[raft.ServerID]*autopilot.Server {
	known := map[raft.ServerID]*autopilot.Server{}
	for _, c := range p.s.deps.Pool() {
		known[raft.ServerID(c.ID)] = &autopilot.Server{
			ID: raft.ServerID(c.ID), Name: c.Name, Address: raft.ServerAddress(c.Address), NodeStatus: autopilot.NodeStatus(c.Status),
			Version: c.Version, Meta: c.Meta, RaftVersion: 3, NodeType: autopilot.NodeVoter, IsLeader: c.ID == p.s.cfg.NodeID,
		}
	}
	return known
}

func (p *delegate) FetchServerStats(ctx context.Context,
	servers map[raft.ServerID]*autopilot.Server) map[raft.ServerID]*autopilot.ServerStats {
	var (
		mu    sync.Mutex
		wg    sync.WaitGroup
		stats = map[raft.ServerID]*autopilot.ServerStats{}
	)
	for id := range servers {
		wg.Go(func() {
			var (
				r   *rpc.RaftStatsReply
				err error
			)
			if string(id) == p.s.cfg.NodeID {
				r, err = p.s.Members().Stats()
			} else {
				r, err = p.s.deps.Peers.Stats(ctx, string(id))
			}
			if err != nil || p.s.isForeign(r.ClusterID) {
				return // the loop below marks the server unhealthy
			}
			mu.Lock()
			defer mu.Unlock()
			stats[id] = &autopilot.ServerStats{LastContact: r.LastContact, LastTerm: r.LastTerm, LastIndex: r.LastIndex}
		})
	}
	wg.Wait()
	for id := range servers { // a server that does not answer counts as unhealthy
		if stats[id] == nil {
			stats[id] = &autopilot.ServerStats{LastContact: -1}
		}
	}
	return stats
}

func (p *delegate) RemoveFailedServer(sv *autopilot.Server) {
	p.s.tasks.Go(func() {
		ctx, cancel := context.WithTimeout(p.s.ctx, enqueueTimeout)
		defer cancel()
		err := p.s.Members().noteFailed(ctx, sv)
		if err == nil {
			err = p.s.Members().RemoveServer(ctx, string(sv.ID))
		}
		if err != nil {
			p.s.logger.Warn("autopilot could not remove a failed server from raft; retrying. "+
				"If it persists, use \"consul operator raft remove-peer\"", zap.String("server", sv.Name), zap.Error(err))
			return
		}
		p.s.logger.Info("autopilot removed a failed server from raft", zap.String("server", sv.Name), zap.String("id", string(sv.ID)))
		p.s.deps.Forget(Candidate{ID: string(sv.ID), Name: sv.Name, Address: string(sv.Address)})
	})
}

// promoter extends autopilot's default promoter, so that a dead voter is removed only after another server has gained a vote in its
// place.
type promoter struct {
	autopilot.StablePromoter
	s    *Store
	n    *node
	size *clusterSize
}

// CalculatePromotionsAndDemotions is like StablePromoter's, but never promotes servers that are configured as non-voters.
func (r *promoter) CalculatePromotionsAndDemotions(c *autopilot.Config, st *autopilot.State) autopilot.RaftChanges {
	changes := r.StablePromoter.CalculatePromotionsAndDemotions(c, st)
	changes.Promotions = slices.DeleteFunc(changes.Promotions, func(id raft.ServerID) bool {
		return r.s.deps.isNonVoter(string(id))
	})
	return changes
}

// FilterFailedServerRemovals limits removals to the voters beyond the size of the cluster. Autopilot calls it right after the
// promotions of each round.
func (r *promoter) FilterFailedServerRemovals(_ *autopilot.Config,
	st *autopilot.State, f *autopilot.FailedServers) *autopilot.FailedServers {
	spare := r.size.spare(r.n.servers(), st)
	out := *f
	out.StaleVoters = f.StaleVoters[:min(spare, len(f.StaleVoters))]
	spare -= len(out.StaleVoters)
	out.FailedVoters = f.FailedVoters[:min(spare, len(f.FailedVoters))]
	return &out
}

// lastTerm returns the term of the last entry in a server's log.
func lastTerm(n *node) uint64 {
	entry, _ := n.ends()
	return entry.term
}
