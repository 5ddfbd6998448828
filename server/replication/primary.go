package replication

import (
	"context"
	"slices"
	"sync"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/model/promotion"
	"consul.internal/rpc"
	"consul.internal/server/backend"
	"github.com/hashicorp/go-memdb"
)

// ReplicationToken returns the secret for requests to the primary. A former primary may have no replication token configured. It
// then falls back to the token that signed the promotion, since the new primary has proved that it knows the token's secret.
func (s *Replicator) ReplicationToken() string {
	if secret := s.agentReplicationToken(); secret != "" {
		return secret
	}
	if h := s.PromotionsInForce(); h != nil && s.PromotionRecord().WasPrimary {
		return s.promotingSecret(h.Last())
	}
	return ""
}

// agentReplicationToken returns acl.tokens.replication.
func (s *Replicator) agentReplicationToken() string {
	if s.Config.ACL.ReplicationToken == nil {
		return ""
	}
	return s.Config.ACL.ReplicationToken()
}

// pause is a request to RunWithPrimary to stop its tasks.
type pause struct{ stopped, resume chan struct{} }

// RunWithPrimary runs the leader's tasks that depend on which datacenter is the primary, until ctx is done. It starts
// them again after each promotion, so that a replication never carries an index from one primary to the next.
func (s *Replicator) RunWithPrimary(ctx context.Context, tasks ...func(context.Context)) {
	for ctx.Err() == nil {
		last, epoch := s.PromotionsInForce().Last(), s.Store.State().Cluster().Epoch
		running, stop := context.WithCancel(ctx)
		var wg sync.WaitGroup
		for _, task := range tasks {
			wg.Go(func() { task(running) })
		}
		wg.Go(func() {
			s.awaitRestart(running, last, epoch)
			stop()
		})
		select {
		case <-running.Done():
			wg.Wait()
		case p := <-s.promotions.pauses:
			stop()
			wg.Wait()
			close(p.stopped)
			<-p.resume
		}
		stop()
	}
}

// awaitRestart blocks until ctx is done or the tasks of RunWithPrimary must restart. There are two causes for a restart:
//   - The promotion in force differs from last. A snapshot restore can change it without a call of s.paused.
//   - A secondary has restored a snapshot. Without a restart, its replication would block until the primary's next change.
func (s *Replicator) awaitRestart(ctx context.Context, last promotion.Promotion, epoch uint64) {
	for {
		ws := memdb.NewWatchSet()
		other := s.Store.State().Promotion(ws).InForce(s.ConfiguredPrimary()).Last().Compare(last) != 0
		if other || (!s.IsPrimary() && s.Store.State().Cluster().Epoch != epoch) || ws.WatchCtx(ctx) != nil {
			return
		}
	}
}

// paused stops the tasks of RunWithPrimary, runs the callback, and then restarts the tasks. Nothing is thus replicated from the
// former primary after a promotion. Calls run one at a time.
func (s *Replicator) paused(ctx context.Context, do func() error) error {
	p := pause{make(chan struct{}), make(chan struct{})}
	defer close(p.resume)
	wait := time.NewTimer(s.Config.RPCHoldTimeout)
	defer wait.Stop()
	select {
	case s.promotions.pauses <- p:
	case <-wait.C:
		return fault.Newf(fault.Unavailable, "another promotion is in progress, or this server is no longer the leader; try again")
	case <-ctx.Done():
		return fault.With(fault.Unavailable, context.Cause(ctx))
	}
	<-p.stopped
	return do()
}

// editPromotionRecord applies edit to a copy of the promotion record and stores the result. edit returns the data ID (see
// rpc.Target.DataID) that the primary must have from now on, or "" for no change.
func (s *Replicator) editPromotionRecord(ctx context.Context, edit func(r *promotion.Record) (source string)) error {
	done, err := s.promotions.editing.Acquire(ctx)
	if err != nil {
		return err
	}
	defer done()
	var next promotion.Record
	if r := s.PromotionRecord(); r != nil {
		next = *r
	}
	source := edit(&next)
	return s.Write(ctx, func(ctx context.Context) (uint64, error) { return 0, s.deps.Zones.RecordPromotion(ctx, &next, source) })
}

// dropUnusedOverrides removes from Record.Overrides the primary_datacenter values that no local server is configured with any more.
func (s *Replicator) dropUnusedOverrides(ctx context.Context) {
	r, used := s.PromotionRecord(), []string{s.ConfiguredPrimary()}
	unused := func(name string) bool { return !slices.Contains(used, name) }
	if r == nil || !slices.ContainsFunc(r.Overrides, unused) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, backend.PrimaryTimeout)
	defer cancel()
	for _, peer := range s.Peers() {
		if out, err := rpc.Call(ctx, peer, rpc.StatusPrimary, &rpc.PrimaryRequest{}); err == nil {
			used = append(used, out.Configured)
		}
	}
	if members, err := s.Store.Peers(); err != nil || len(used) < len(members) || !slices.ContainsFunc(r.Overrides, unused) {
		return
	}
	_ = s.editPromotionRecord(ctx, func(r *promotion.Record) string { // the caller tries again
		r.Overrides = slices.DeleteFunc(slices.Clone(r.Overrides), unused)
		return ""
	})
}

// AwaitFirstExchange delays a write on the primary's leader until this process has asked the remote datacenters about promotions
// once. It waits for at most exchangeTimeout.
func (s *Replicator) AwaitFirstExchange(ctx context.Context) {
	asked := s.promotions.asked
	select {
	case <-asked:
		return
	default:
	}
	if !s.IsPrimary() || !s.Store.IsLeader() || len(s.Datacenters()) < 2 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, exchangeTimeout)
	defer cancel()
	select {
	case <-asked:
	case <-ctx.Done():
	}
}
