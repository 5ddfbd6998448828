package replication

import (
	"context"
	"errors"
	"sync"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/internal/sleep"
	"consul.internal/model/promotion"
	"consul.internal/rpc"
	"consul.internal/server/backend"
	"consul.internal/server/tablecopy"
	"go.uber.org/zap"
)

const (
	// replicationInterval is the minimum time between requests to the primary, so that a burst of
	// changes is fetched as a batch.
	replicationInterval = 200 * time.Millisecond
	// retryMax bounds the exponential backoff after a failed request.
	retryMax = 30 * time.Second
	// retryAway is the maximum backoff while the primary is unreachable. It is shorter than retryMax, because these retries put no
	// load on the primary, and a long backoff would delay revocations (rule G12 in test/judge).
	retryAway = 4 * time.Second
)

// puller replicates from one primary, until a promotion or the loss of leadership.
type puller struct {
	*Replicator
	// needed ends the pause of a kind after a failure, because objects of another kind link to it. It is nil during a promotion.
	needed map[promotion.Kind]chan struct{}

	// zones, if non-nil, delays the replication of DNS zones and TSIG keys until the primary has a zone. This saves two blocking
	// queries per datacenter. The channel is closed and set to nil when a config entry reply reports the first zone.
	// Only the pull of config entries uses it.
	zones chan struct{}
}

// Replicate copies all kinds from the primary datacenter until ctx is done. It runs on the leader, and returns at once in the primary.
func (s *Replicator) Replicate(ctx context.Context) {
	s.resetACLStatus()
	if s.IsPrimary() {
		return
	}
	defer s.aclReplication.update(func(r *rpc.ACLReplicationReply) { r.Running = false })
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() { s.source.watch(ctx) })
	hasZones, primaryHasZones := s.deps.Zones.HasZones(), make(chan struct{})
	p := &puller{Replicator: s, zones: primaryHasZones}
	p.needed = map[promotion.Kind]chan struct{}{promotion.Policy: make(chan struct{}, 1), promotion.Role: make(chan struct{}, 1)}
	for _, k := range s.copied() {
		wg.Go(func() {
			if k.awaitsZone && !hasZones {
				select {
				case <-primaryHasZones:
				case <-ctx.Done():
					return
				}
			}
			p.replicate(ctx, k)
		})
	}
}

// pull replicates a kind once, and updates the record of kinds that were never replicated.
func (pl *puller) pull(ctx context.Context, k kind, index uint64) (uint64, error) {
	next, err := k.pull(pl, ctx, index)
	pl.noteACLStatus(k, next, err)
	switch {
	case err == nil:
		err = pl.noteCopied(ctx, k.id)
		pl.dismissReturned(ctx, k.id)
	case errors.Is(err, fault.Denied) && k.filtered:
		err = errors.Join(err, pl.noteMissing(ctx, k.id))
	}
	return next, err
}

// copyRequest returns the request for the changes of a kind after index. An unsaved kind needs all objects; see saveUnreplicated.
func copyRequest[T any](pl *puller, id promotion.Kind, progress *tablecopy.Progress, index uint64, call tablecopy.Call[T]) tablecopy.Request[T] {
	return tablecopy.Request[T]{
		State: pl.Store.State(), Progress: progress, Index: index, Call: call, NeedsAll: func() bool { return pl.unsavedKinds().Has(id) },
	}
}

// replicate pulls a kind in a loop, backing off after failures, until ctx is done.
func (pl *puller) replicate(ctx context.Context, k kind) {
	name := k.name
	log := pl.Log.With(zap.String("what", name), zap.String("primary", pl.Primary()))
	var index uint64
	var logged fault.Kind // an outage must not hide a later refusal
	failures, current := 0, false
	pl.replications.update(name, func(*ReplicationStatus) {})
	defer pl.replications.remove(name)
	for ctx.Err() == nil {
		began, token := time.Now(), pl.agentReplicationToken()
		next, err := uint64(0), pl.awaitPromoted(ctx)
		if err == nil {
			next, err = pl.pull(ctx, k, index)
		}
		if err == nil {
			if next < index {
				next = 0 // the primary was restored or replaced: compare everything again
			}
			index, failures = next, 0
			pl.replications.update(name, func(c *ReplicationStatus) { c.Index, c.Current, c.At, c.Error = index, true, time.Now(), "" })
			if !current {
				log.Info("replication from the primary datacenter is up to date", zap.Uint64("index", index))
				current = true
			}
			select {
			case <-time.After(replicationInterval - time.Since(began)):
			case <-ctx.Done():
			}
			continue
		}
		if ctx.Err() != nil {
			return
		}
		// start over: the primary may come back with lower indexes, and a query with the old index would block
		index = 0
		stopped := pl.source.isStopped() // Source.setStopped has already logged this case
		if (failures == 0 || (fault.Of(err) == fault.Conflict && logged != fault.Conflict)) && !stopped {
			logged = fault.Of(err)
			log.Warn("replication from the primary datacenter failed; "+
				"retrying, and this datacenter uses its last copy meanwhile. "+
				"If it persists, check \"consul members -wan\" and acl.tokens.replication", zap.Error(err))
		}
		failures++
		current = false
		pl.replications.update(name, func(c *ReplicationStatus) {
			c.Current, c.Error, c.Denied = false, err.Error(), errors.Is(err, fault.Denied)
		})
		pause := sleep.Doubled(failures, backend.RetryMin, retryMax)
		if stopped {
			pause = sourceInterval
		} else if errors.Is(err, fault.NoRoute) || errors.Is(err, fault.NoLeader) || errors.Is(err, errMissingLinks) {
			pause = min(pause, retryAway)
		}
		pl.pauseWith(ctx, k.id, token, sleep.Jitter(pause))
	}
}

// pauseWith waits for d, until the kind is needed, or until the replication token changes. The primary may have refused the old
// token, and revocations must not wait for the rest of the pause.
func (pl *puller) pauseWith(ctx context.Context, id promotion.Kind, token string, d time.Duration) {
	const look = time.Second
	for ; d > 0; d -= look {
		select {
		case <-ctx.Done():
			return
		case <-pl.needed[id]:
			return
		case <-time.After(min(d, look)):
		}
		if pl.agentReplicationToken() != token {
			return
		}
	}
}

// Replications returns the status of each replication from the primary datacenter. It is empty
// unless this server leads a secondary datacenter.
func (s *Replicator) Replications() []ReplicationStatus { return s.replications.list() }
