package replication

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/internal/sleep"
	"consul.internal/model/promotion"
	"consul.internal/rpc"
	"consul.internal/server/backend"
	"go.uber.org/zap"
)

// sourceInterval is how often a leader asks for the ID of the primary's data, while replication is
// stopped or the ID is not stored yet.
const sourceInterval = 2 * time.Second

// Source is the primary datacenter as a secondary copies from it. As an rpc.Caller it lets a call
// succeed only if the primary holds the data that this datacenter has copied. A primary that returns
// with an empty disk would otherwise make its secondaries delete the last copies.
type Source struct {
	s *Replicator

	progress atomic.Pointer[progress] // nil before the first reply
	deciding backend.Lock             // taken while the expected ID is compared and replaced

	mu       sync.Mutex
	unstored string // the expected ID, while some servers are too old to store it
	stopped  bool   // the primary holds other data
}

// CheckData returns an error if a request is meant for other data than this datacenter holds. It also keeps secondaries
// from copying a datacenter that knows of another one's promotion.
func (s *Replicator) CheckData(t rpc.Target) error {
	if t.DataID == "" {
		return nil
	}
	if promoted := s.PromotionsInForce().Last().Datacenter; promoted != "" && promoted != s.Config.Datacenter {
		return fmt.Errorf("datacenter %s is not the primary, because %s was promoted", s.Config.Datacenter, promoted)
	}
	switch s.dataID() {
	case t.DataID:
		return nil
	case "":
		return fault.Newf(fault.NoLeader, "No cluster leader")
	}
	return errOtherData(s.Config.Datacenter)
}

func errOtherData(primary string) error {
	return fault.Newf(fault.Conflict, "the primary datacenter %[1]s does not hold the data that this datacenter has copied from it: "+
		"restore its snapshot there, or run \"consul federation accept %[1]s\" here to replace the copies", primary)
}

// primaryStatus names the primary datacenter. A consistent request also gets the ID of the local data.
func (s *Replicator) primaryStatus(ctx context.Context, in *rpc.PrimaryRequest) (*rpc.PrimaryReply, error) {
	out := &rpc.PrimaryReply{Datacenter: s.Primary(), Configured: s.ConfiguredPrimary(), Replication: s.replicationSummary()}
	if err := s.CheckDatacenter(in.Target); err != nil || in.Consistency != rpc.Consistent {
		return out, err
	}
	if err := s.VerifyLeader(ctx); err != nil {
		return nil, err
	}
	out.DataID, out.DataCluster = s.dataID(), s.Store.State().Cluster().ID
	if out.DataID == "" {
		return nil, fault.Newf(fault.NoLeader, "No cluster leader")
	}
	return out, nil
}

// Expected returns the ID of the data that were copied, or "" if the primary has never named one.
func (p *Source) Expected() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return cmp.Or(p.unstored, p.s.Store.State().Cluster().Source)
}

// Call implements rpc.Caller.
func (p *Source) Call(ctx context.Context, method string, in, out any) error {
	if ctx.Value(handoverKey{}) != nil {
		return p.s.Remote.Call(ctx, method, in, out)
	}
	rpc.ExpectData(in, p.Expected())
	var index uint64
	before := p.progress.Load()
	if before != nil {
		index = before.index.Load()
	}
	err := p.s.Remote.Call(ctx, method, in, out)
	switch meta := rpc.DataChecked(out); {
	case err == nil && meta != nil:
		p.setStopped(false)
		return p.noteReply(ctx, meta, before, index)
	case err == nil, errors.Is(err, fault.Conflict): // the primary has not compared the ID, or may have refused it
		return cmp.Or(p.Verify(ctx), err)
	}
	return err
}

// ask returns the primary's status with the ID of its data. It needs no token, because an empty primary knows none.
//
// Release 0.2.0 names no ID. Once an ID is known, the cluster ID of such a primary replaces
// it: the two are equal until the data are restored into another cluster.
func (p *Source) ask(ctx context.Context) (*rpc.PrimaryReply, error) {
	to := rpc.Target{Datacenter: p.s.Primary()}
	in := &rpc.PrimaryRequest{ReadOptions: rpc.ReadOptions{Target: to, Consistency: rpc.Consistent}}
	out, err := rpc.Call(ctx, p.s.Remote, rpc.StatusPrimary, in)
	if err != nil || out.DataID != "" || p.Expected() == "" {
		return out, err
	}
	stats, err := rpc.Call(ctx, p.s.Remote, rpc.RaftStats, &rpc.RaftStatsRequest{Target: to})
	if err != nil {
		return nil, err
	}
	if stats.ClusterID == "" {
		return nil, fault.Newf(fault.NoLeader, "No cluster leader")
	}
	out.DataID = stats.ClusterID
	return out, nil
}

// Verify returns an error unless the primary holds the expected data. The first data that this
// datacenter meets become the expected ones, and so do any data while it has no copies to lose.
func (p *Source) Verify(ctx context.Context) error {
	primary, err := p.ask(ctx)
	if err != nil {
		return err
	}
	done, err := p.deciding.Acquire(ctx)
	if err != nil {
		return err
	}
	defer done()
	if want := p.Expected(); want != "" && primary.DataID != want && p.hasCopies() {
		p.setStopped(true)
		return errors.Join(errOtherData(p.s.Primary()), p.noteLoss(ctx))
	}
	return p.expect(ctx, primary)
}

// accept makes the primary's present data the expected ones, and reports whether they are other data.
func (p *Source) accept(ctx context.Context) (bool, error) {
	bounded, cancel := context.WithTimeout(ctx, 2*backend.PrimaryTimeout)
	defer cancel()
	primary, err := p.ask(bounded)
	switch {
	case err != nil && !p.isStopped():
		return false, nil
	case err != nil: // drop the kind, which would make the caller try again at other servers
		return false, fmt.Errorf("could not ask datacenter %s which data it holds; repeat the command when it answers: %v",
			p.s.Primary(), err)
	case p.s.PromotionsInForce() != nil && primary.Datacenter != p.s.Primary():
		return false, fault.Newf(fault.Conflict, "%s", lostDataProblem(p.s.Primary()).Text)
	}
	done, err := p.deciding.Acquire(ctx)
	if err != nil {
		return false, err
	}
	defer done()
	was := p.Expected()
	return was != "" && was != primary.DataID, p.expect(ctx, primary)
}

// expect makes the data of the primary the expected ones, if this server is the leader. The caller holds the lock.
func (p *Source) expect(ctx context.Context, primary *rpc.PrimaryReply) error {
	id := primary.DataID
	if id == "" || !p.s.Store.IsLeader() {
		return nil
	}
	if id != p.Expected() {
		err := p.s.editReplica(ctx, func(r *promotion.Replica) {
			p.s.changePrimary(r, primary.DataCluster)
			r.Missing = p.s.allKinds()
		})
		if err != nil {
			return err
		}
	}
	if err := p.noteCluster(ctx, primary.DataCluster); err != nil {
		return err
	}
	stored := id == p.s.Store.State().Cluster().Source
	if !stored {
		err := p.s.Write(ctx, func(ctx context.Context) (_ uint64, err error) {
			stored, err = p.s.Store.RecordSource(ctx, id)
			return 0, err
		})
		if err != nil {
			return err
		}
	}
	p.mu.Lock()
	p.unstored = id
	if stored {
		p.unstored = ""
	}
	p.mu.Unlock()
	p.setStopped(false)
	return nil
}

// hasCopies reports whether this datacenter holds anything that comes from the primary.
func (p *Source) hasCopies() bool {
	return len(p.s.heldKinds()) > 0 || p.s.Store.State().CA(nil) != nil
}

func (p *Source) isStopped() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.stopped
}

// setStopped records and logs whether the primary holds other data. Only the leader keeps track.
func (p *Source) setStopped(stopped bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.stopped == stopped || !p.s.Store.IsLeader() {
		return
	}
	p.stopped = stopped
	primary := p.s.Primary()
	if stopped {
		p.s.Log.Error("replication from the primary datacenter is stopped, and this datacenter keeps its copies",
			zap.String("primary", primary), zap.Error(errOtherData(primary)))
		return
	}
	p.s.Log.Info("replication from the primary datacenter continues", zap.String("primary", primary))
}

// watch stores the ID of the primary's data as soon as both datacenters are upgraded, and notices a
// restore even if the replication token is not valid there. It runs on the leader until ctx is done.
func (p *Source) watch(ctx context.Context) {
	defer func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.unstored, p.stopped = "", false // the next leader may accept other data
	}()
	for ctx.Err() == nil {
		if stored := p.s.Store.State().Cluster().Source; stored == "" || stored != p.Expected() || p.isStopped() {
			_ = p.Verify(ctx) // the replications report a primary that does not answer
		}
		sleep.For(ctx, sourceInterval)
	}
}

// ReplicationStopped reports whether this server leads a secondary datacenter whose primary holds
// other data than those that were copied from it.
func (s *Replicator) ReplicationStopped() bool { return s.source.isStopped() }

// TokenSource returns the caller with which a secondary datacenter looks up tokens in its primary.
// The lookups fail while the primary holds other data, so that the down policy applies. An empty
// primary would deny every cached token, and grant everything to the caller that bootstraps it.
func TokenSource(server func() *Replicator) rpc.Caller { return tokenSource(server) }

type tokenSource func() *Replicator

// Call implements rpc.Caller.
func (server tokenSource) Call(ctx context.Context, method string, in, out any) error {
	s := server()
	if !s.hasLostData() { // otherwise the former primary would refuse, and no token could restore a snapshot here
		rpc.ExpectData(in, s.source.Expected())
	}
	return s.Remote.Call(ctx, method, in, out)
}

// PrimaryReadOptions returns the options for a blocking query that waits for the primary to pass
// the given index.
func (s *Replicator) PrimaryReadOptions(index uint64) rpc.ReadOptions {
	return rpc.ReadOptions{
		Target:   rpc.Target{Datacenter: s.Primary(), Token: s.ReplicationToken()},
		MinIndex: index, IndexOf: s.replica().Cluster, MaxWait: primaryWait,
	}
}
