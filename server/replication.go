package server

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"consul.internal/internal/fault"
	"consul.internal/internal/sleep"
	"consul.internal/model/configentry"
	"consul.internal/model/promotion"
	"consul.internal/rpc"
	"consul.internal/store"
	"consul.internal/store/fsm"
)

const (
	// replicationInterval is the minimum time between requests to the primary, so that a burst of
	// changes is fetched as a batch.
	replicationInterval = 200 * time.Millisecond
	// retryMin and retryMax bound the exponential backoff after a failed request.
	retryMin = time.Second
	retryMax = 30 * time.Second
	// retryAway replaces retryMax while the primary cannot be reached. Such a request costs it nothing, and revocations wait (G12).
	retryAway = 4 * time.Second
	// upgradeInterval is how often a secondary that has skipped traffic policies tries them again.
	upgradeInterval = 5 * time.Second
)

// puller copies from one primary, until a promotion or the end of the leadership. Only pullEntries uses its fields.
type puller struct {
	*Server
	partial bool // the last reply came through a server that knows no traffic policies
	skipped bool // the last pull left out traffic policies, because a server of this datacenter cannot read them
	// zones is closed and set to nil when the primary has a DNS zone. The reply with the config entries says so, which saves a
	// federation without zones two blocking queries for each datacenter. It is optional.
	zones chan struct{}
}

// Replicate copies all kinds from the primary datacenter until ctx is done. It runs on the leader, and returns at once in the primary.
func (s *Server) Replicate(ctx context.Context) {
	s.resetACLStatus()
	if s.isPrimary() {
		return
	}
	defer s.aclReplication.update(func(r *rpc.ACLReplicationReply) { r.Running = false })
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() { s.source.watch(ctx) })
	hasZones, primaryHasZones := s.hasZones(), make(chan struct{})
	p := &puller{Server: s, zones: primaryHasZones}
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

// pull copies a kind once, and records whether it was ever copied.
func (s *puller) pull(ctx context.Context, k kind, index uint64) (uint64, error) {
	next, err := k.pull(s, ctx, index)
	s.noteACLStatus(k, next, err)
	switch {
	case err == nil:
		err = s.noteCopied(ctx, k.id)
	case errors.Is(err, fault.Denied) && k.filtered:
		err = errors.Join(err, s.noteMissing(ctx, k.id))
	}
	return next, err
}

// replicate pulls a kind in a loop, backing off after failures, until ctx is done.
func (s *puller) replicate(ctx context.Context, k kind) {
	name := k.name
	log := s.deps.Log.With(zap.String("what", name), zap.String("primary", s.primary()))
	var index uint64
	failures, current := 0, false
	s.replications.update(name, func(*ReplicationStatus) {})
	defer s.replications.remove(name)
	for ctx.Err() == nil {
		began := time.Now()
		next, err := uint64(0), s.awaitPromoted(ctx)
		if err == nil {
			next, err = s.pull(ctx, k, index)
		}
		if err == nil {
			if next < index {
				next = 0 // the primary was restored or replaced: copy everything again
			}
			index, failures = next, 0
			s.replications.update(name, func(c *ReplicationStatus) { c.Index, c.Current, c.At, c.Error = index, true, time.Now(), "" })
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
		index = 0                       // the primary may return with lower indexes, and the next request must not wait for this one
		stopped := s.source.isStopped() // the source logs that
		if failures == 0 && !stopped {
			log.Warn("replication from the primary datacenter failed; "+
				"retrying, and this datacenter uses its last copy meanwhile. "+
				"If it persists, check \"consul members -wan\" and acl.tokens.replication", zap.Error(err))
		}
		failures++
		current = false
		s.replications.update(name, func(c *ReplicationStatus) { c.Current, c.Error = false, err.Error() })
		pause := sleep.Doubled(failures, retryMin, retryMax)
		if stopped {
			pause = sourceInterval
		} else if errors.Is(err, fault.NoRoute) {
			pause = min(pause, retryAway)
		}
		sleep.For(ctx, sleep.Jitter(pause))
	}
}

// Replications returns the status of each replication from the primary datacenter. It is empty
// unless this server leads a secondary datacenter.
func (s *Server) Replications() []ReplicationStatus { return s.replications.list() }

func (s *puller) pullEntries(ctx context.Context, index uint64) (uint64, error) {
	in := &rpc.ConfigListRequest{ReadOptions: s.primaryReadOptions(index), WithPolicies: true, AwaitZones: s.zones != nil}
	if s.skipped || s.partial {
		in.MaxWait = upgradeInterval
	}
	out, err := rpc.Call(ctx, &s.source, rpc.ConfigList, in)
	if err != nil {
		return 0, err
	}
	if out.HasZones && s.zones != nil {
		close(s.zones)
		s.zones = nil
	}
	if s.zones != nil && !s.hasZones() {
		if err := s.noteNoZones(ctx); err != nil {
			return 0, err
		}
	}
	// Write only entries that differ, and delete those that the primary does not have.
	_, have := s.store.State().ConfigEntries().List(nil, "")
	gone := map[[2]string]bool{}
	known := map[[2]string]*configentry.Entry{}
	partial := s.lacksPolicies(out)
	if partial && !s.partial {
		s.deps.Log.Warn("config entries come from the primary datacenter through a server of an older release, so the copies of "+
			"traffic policies stay as they are; upgrade the datacenters on the way", zap.String("primary", s.primary()))
	}
	s.partial = partial
	kept := slices.DeleteFunc(slices.Clone(have), func(e *configentry.Entry) bool { return !partial || !isPolicy(e) })
	if err := s.saveUncopied(ctx, promotion.ConfigEntry, entryObjects(append(kept, out.Entries...))); err != nil {
		return 0, err
	}
	for _, e := range have {
		if !partial || !isPolicy(e) {
			gone[[2]string{e.Kind, e.Name}] = true
		}
		known[[2]string{e.Kind, e.Name}] = e
	}
	var tooOld error
	for _, e := range out.Entries {
		key := [2]string{e.Kind, e.Name}
		delete(gone, key)
		if partial && known[key].IsActive() && e.Routes() { // that server has dropped the mark too
			marked := *e
			marked.Active, e = true, &marked
		}
		if e.Active && !known[key].IsActive() {
			if err := s.store.CanWritePolicies(); err != nil {
				waiting := *e
				waiting.Active = false
				e, tooOld = &waiting, err
			}
		}
		if e.Everywhere() && !known[key].Everywhere() {
			if err := s.store.RequireLevel(fsm.ContinuityLevel); err != nil {
				e, tooOld = e.WithoutEverywhere(), err
			}
		}
		if old := known[key]; old != nil && old.Same(e) {
			continue
		}
		if isPolicy(e) {
			if err := s.store.CanWritePolicies(); err != nil {
				tooOld = err
				continue
			}
		}
		own, err := e.Clone() // e may be shared
		if err == nil {
			err = own.Prepare()
		}
		if err != nil {
			return 0, fault.Newf(fault.Invalid, "config entry %s/%s: %w", e.Kind, e.Name, err)
		}
		own.Active = e.Active
		if err := s.writeConfigReplica(ctx, &fsm.ChangeConfig{Put: own}); err != nil {
			return 0, err
		}
	}
	for _, key := range slices.SortedFunc(maps.Keys(gone), func(a, b [2]string) int { return slices.Compare(a[:], b[:]) }) {
		if err := s.writeConfigReplica(ctx, &fsm.ChangeConfig{Kind: key[0], Name: key[1]}); err != nil {
			return 0, err
		}
	}
	if tooOld != nil && !s.skipped {
		s.deps.Log.Warn("traffic policies are not copied from the primary datacenter yet; the other config entries are, "+
			"but splitters, PrioritizeByLocality and LoadBalancer wait",
			zap.String("primary", s.primary()), zap.Error(tooOld))
	}
	s.skipped = tooOld != nil
	return out.Index, nil
}

// lacksPolicies reports whether a server between here and the primary datacenter has left out the traffic policies. A primary
// of an older release has none.
func (s *Server) lacksPolicies(out *rpc.ConfigEntriesReply) bool {
	if out.WithPolicies || slices.ContainsFunc(out.Entries, isPolicy) {
		return false
	}
	_, old := s.deps.Outdated(fsm.SteeringLevel)
	return !slices.Contains(old, s.primary())
}

func (s *Server) writeConfigReplica(ctx context.Context, c *fsm.ChangeConfig) error {
	c.Copied = true
	return s.write(ctx, func(ctx context.Context) (uint64, error) {
		_, err := store.ChangeConfig(ctx, s.store, c)
		return 0, err
	})
}

// BootstrapConfig creates any missing entries listed in config_entries.bootstrap. It runs on the
// primary datacenter's leader.
func (s *Server) BootstrapConfig(ctx context.Context) {
	if !s.isPrimary() {
		return
	}
	// Traffic policies come last, because they may have to wait for the upgrade of other servers.
	policies := slices.DeleteFunc(slices.Clone(s.cfg.ConfigEntries), func(e *configentry.Entry) bool { return !isPolicy(e) })
	left := append(slices.DeleteFunc(slices.Clone(s.cfg.ConfigEntries), isPolicy), policies...)
	for logged := false; len(left) > 0 && ctx.Err() == nil; {
		e := left[0]
		none := uint64(0)
		err := s.write(ctx, func(ctx context.Context) (uint64, error) {
			if stored := s.store.State().ConfigEntries().Set(); isPolicy(e) || e.Routes() {
				if stored.Get(e.Kind, e.Name) != nil {
					return 0, nil
				}
				if err := cmp.Or(configentry.Admit(stored, e.Kind, e.Name, e), s.admitEverywhere(e)); err != nil {
					return 0, err
				}
			}
			_, err := store.ChangeConfig(ctx, s.store, &fsm.ChangeConfig{Put: s.activated(e), CAS: &none})
			return 0, err
		})
		switch {
		case err == nil:
			left = left[1:]
		case errors.Is(err, fault.Invalid):
			s.deps.Log.Error("skipped a config entry of config_entries.bootstrap: it conflicts with the existing ones; "+
				"correct it and use \"consul config write\"",
				zap.String("kind", e.Kind), zap.String("name", e.Name), zap.Error(err))
			left = left[1:]
		default:
			if errors.Is(err, fault.Conflict) && !logged {
				s.deps.Log.Warn("the traffic policies of config_entries.bootstrap are not written yet; retrying", zap.Error(err))
				logged = true
			}
			select {
			case <-time.After(retryMin):
			case <-ctx.Done():
			}
		}
	}
}
