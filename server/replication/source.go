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
	"consul.internal/internal/shell"
	"consul.internal/internal/sleep"
	"consul.internal/internal/version"
	"consul.internal/model/promotion"
	"consul.internal/rpc"
	"consul.internal/server/backend"
	"go.uber.org/zap"
)

// sourceInterval is how often a secondary's leader polls the primary for the ID of its data; see Source.watch.
const sourceInterval = 2 * time.Second

// Source is the rpc.Caller through which a secondary replicates from the primary datacenter. It checks the primary's data ID, which
// identifies a set of ACLs and config entries, and fails calls if that ID has changed. Without the check, a primary that returns
// with an empty disk would make its secondaries delete the last copies.
type Source struct {
	s *Replicator

	progress atomic.Pointer[progress] // nil before the first reply
	deciding backend.Lock             // held while the expected data ID is compared and replaced

	mu      sync.Mutex
	stopped bool // replication is stopped, because the primary has an unexpected data ID
}

// CheckData returns an error if t.DataID is set and does not identify this datacenter's ACLs and config entries. Once another
// datacenter has been promoted, it rejects every request that sets t.DataID, so that secondaries stop replicating from this former
// primary.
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
		"restore its snapshot there, or run \"consul federation accept %[2]s\" here to replace the copies", primary, shell.Args(primary))
}

func errOldPrimary(primary string) error {
	return fault.Newf(fault.Unavailable, "a server of the primary datacenter %s, or on the way there, runs an unsupported release: %s",
		primary, version.UpgradeAdvice)
}

// primaryStatus names the primary datacenter. A consistent request also gets the ID and the index of the local data.
func (s *Replicator) primaryStatus(ctx context.Context, in *rpc.PrimaryRequest) (*rpc.PrimaryReply, error) {
	out := &rpc.PrimaryReply{Datacenter: s.Primary(), Configured: s.ConfiguredPrimary(), Replication: s.replicationSummary()}
	if err := s.CheckDatacenter(in.Target); err != nil || in.Consistency != rpc.Consistent {
		return out, err
	}
	if err := s.VerifyLeader(ctx); err != nil {
		return nil, err
	}
	out.DataID, out.DataCluster, out.DataIndex = s.dataID(), s.Store.State().Cluster().ID, s.Store.Index()
	if out.DataID == "" {
		return nil, fault.Newf(fault.NoLeader, "No cluster leader")
	}
	return out, nil
}

// Expected returns the ID of the data set that this datacenter replicates, or "" if the primary has never reported an ID.
func (p *Source) Expected() string { return p.s.Store.State().Cluster().Source }

// Call calls the primary datacenter and checks its data ID. Calls made by copyOnce skip the check.
func (p *Source) Call(ctx context.Context, method string, in, out any) error {
	if ctx.Value(handoverKey{}) != nil {
		return p.s.Remote.Call(ctx, method, in, out)
	}
	rpc.ExpectData(in, p.Expected())
	var seen position
	before := p.progress.Load()
	if before != nil {
		seen = before.advance(position{})
	}
	err := p.s.Remote.Call(ctx, method, in, out)
	switch meta := rpc.DataChecked(out); {
	case err == nil && meta != nil:
		p.setStopped(false)
		return p.noteReply(ctx, meta, before, seen)
	case err == nil, errors.Is(err, fault.Conflict): // the primary did not check the data ID, or may have rejected it
		return cmp.Or(p.Verify(ctx), err)
	}
	return err
}

// ask returns the primary's status, including the ID of its data. It sends no token, because a primary that has lost its data knows
// no tokens.
//
// Every supported release reports a DataID. If this datacenter expects one and gets none, ask fails, because it cannot tell whether
// the primary still holds the same data.
func (p *Source) ask(ctx context.Context) (*rpc.PrimaryReply, error) {
	to := rpc.Target{Datacenter: p.s.Primary()}
	in := &rpc.PrimaryRequest{ReadOptions: rpc.ReadOptions{Target: to, Consistency: rpc.Consistent}}
	out, err := rpc.Call(ctx, p.s.Remote, rpc.StatusPrimary, in)
	if err == nil && out.DataID == "" && p.Expected() != "" {
		return nil, errOldPrimary(to.Datacenter)
	}
	return out, err
}

// Verify checks that the primary still holds the data set that this datacenter replicates, by comparing their IDs. It adopts the
// primary's ID if no ID is recorded yet, or if this datacenter has no replicated objects to lose.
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

// accept adopts the primary's current data ID, and reports whether it replaces a different ID.
func (p *Source) accept(ctx context.Context) (bool, error) {
	bounded, cancel := rpc.WithTimeout(ctx, 2*backend.PrimaryTimeout)
	defer cancel()
	primary, err := p.ask(bounded)
	switch {
	case err != nil && !p.isStopped():
		return false, nil
	case err != nil: // %v drops the fault kind, which would make the caller retry at other servers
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

// expect records primary.DataID as the ID that later calls require. It does nothing on followers. The caller holds p.deciding.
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
	if id != p.Expected() {
		if err := p.s.Write(ctx, func(ctx context.Context) (uint64, error) { return 0, p.s.Store.RecordSource(ctx, id) }); err != nil {
			return err
		}
	}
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

// setStopped records and logs whether replication is stopped because the primary now holds a different data set. It does nothing on
// followers.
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

// watch polls the primary for the ID of its data. It runs on the leader until ctx is done, and polls in two cases:
//   - The ID is not stored yet.
//   - Replication is stopped. Polling notices a restore of the primary, even without a valid replication token.
func (p *Source) watch(ctx context.Context) {
	defer func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.stopped = false // the next leader may accept another data ID
	}()
	for ctx.Err() == nil {
		if p.Expected() == "" || p.isStopped() {
			_ = p.Verify(ctx) // the replication loops already report an unreachable primary
		}
		sleep.For(ctx, sourceInterval)
	}
}

// ReplicationStopped reports whether this server leads a secondary datacenter that has stopped replicating. Replication stops when
// the primary holds a different data set, for example after losing its disks.
func (s *Replicator) ReplicationStopped() bool { return s.source.isStopped() }

// TokenSource returns the caller with which a secondary datacenter looks up tokens in its primary. If the primary has lost its data
// (its DataID has changed), lookups fail and the ACL down policy applies. Without this check, the empty primary would deny every
// cached token, and grant everything to whoever bootstraps it.
func TokenSource(server func() *Replicator) rpc.Caller { return tokenSource(server) }

type tokenSource func() *Replicator

func (server tokenSource) Call(ctx context.Context, method string, in, out any) error {
	s := server()
	if !s.hasLostData() {
		// Make the primary check the ID of its data. A promoted datacenter that has lost its data skips this step, because it must
		// ask the former primary, which refuses requests with a DataID. No token could then authorize a restore here.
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
