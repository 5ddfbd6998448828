package replication

import (
	"context"
	"slices"

	"consul.internal/internal/fault"
	"consul.internal/model/capability"
	"consul.internal/model/catalog"
	"consul.internal/model/configentry"
	"consul.internal/model/promotion"
	"consul.internal/rpc"
	"consul.internal/store"
	"consul.internal/store/fsm"
	"go.uber.org/zap"
)

func (pl *puller) pullEntries(ctx context.Context, index uint64) (uint64, error) {
	in := &rpc.ConfigListRequest{ReadOptions: pl.PrimaryReadOptions(index), WithPolicies: true, WithNetworks: true, AwaitZones: pl.zones != nil}
	if pl.skipped || pl.partial {
		in.MaxWait = upgradeInterval
	}
	out, err := rpc.Call(ctx, &pl.source, rpc.ConfigList, in)
	if err != nil {
		return 0, err
	}
	if out.HasZones && pl.zones != nil {
		close(pl.zones)
		pl.zones = nil
	}
	if pl.zones != nil && !pl.deps.Zones.HasZones() {
		if err := pl.noteNoZones(ctx); err != nil {
			return 0, err
		}
	}
	// Write only entries that differ, and delete those that the primary does not have.
	_, have := pl.Store.State().ConfigEntries().List(nil, "")
	partial := pl.lacksPolicies(out)
	if partial && !pl.partial {
		pl.Log.Warn("config entries come from the primary datacenter through a server of an older release, "+
			"so the copies of traffic policies stay as they are; upgrade the datacenters on the way", zap.String("primary", pl.Primary()))
	}
	pl.partial = partial
	// An older server that relays the call omits these entries, so their absence does not mean that they were deleted.
	omitted := func(e *configentry.Entry) bool {
		return (partial && e.IsPolicy()) || (!out.WithNetworks && e.IsNetworks())
	}
	kept := slices.DeleteFunc(slices.Clone(have), func(e *configentry.Entry) bool { return !omitted(e) })
	if err := pl.saveUnreplicated(ctx, promotion.ConfigEntry, entryObjects(append(kept, out.Entries...))); err != nil {
		return 0, err
	}
	known := map[string]*configentry.Entry{}
	for _, e := range have {
		known[entryKey(e)] = e
	}
	var tooOld error
	var want []*configentry.Entry
	for _, e := range out.Entries {
		key := entryKey(e)
		if partial && known[key].IsActive() && e.Routes() {
			// The reply passed through an older server, which drops the Active flag as well as traffic policies. Restore the flag.
			marked := *e
			marked.Active, e = true, &marked
		}
		if e.Active && !known[key].IsActive() {
			if err := pl.Store.CanWritePolicies(); err != nil {
				waiting := *e
				waiting.Active = false
				e, tooOld = &waiting, err
			}
		}
		if e.HasThreshold() && !known[key].HasThreshold() {
			if err := pl.Store.RequireLevel(capability.Threshold); err != nil {
				e, tooOld = e.WithoutThreshold(), err
			}
		}
		if e.Everywhere() && !known[key].Everywhere() {
			if err := pl.Store.RequireLevel(capability.Continuity); err != nil {
				e, tooOld = e.WithoutEverywhere(), err
			}
		}
		want = append(want, e)
	}
	put, gone := diff(have, want, entryKey, (*configentry.Entry).Same)
	for _, e := range put {
		if e.IsPolicy() {
			if err := pl.Store.CanWritePolicies(); err != nil {
				tooOld = err
				continue
			}
		}
		if e.IsNetworks() {
			if err := pl.Store.RequireLevel(capability.Continuity); err != nil {
				tooOld = fault.Newf(fault.Conflict, "the client-networks entry is not replicated yet: %w", err)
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
		if err := pl.writeConfigReplica(ctx, &fsm.ChangeConfig{Put: own}); err != nil {
			return 0, err
		}
	}
	for _, key := range gone {
		e := known[key]
		if omitted(e) {
			continue
		}
		if err := pl.writeConfigReplica(ctx, &fsm.ChangeConfig{Kind: e.Kind, Name: e.Name}); err != nil {
			return 0, err
		}
	}
	if tooOld != nil && !pl.skipped {
		pl.Log.Warn("traffic policies are not copied from the primary datacenter yet; the other config entries are, but splitters, "+
			"PrioritizeByLocality and LoadBalancer are deferred",
			zap.String("primary", pl.Primary()), zap.Error(tooOld))
	}
	pl.skipped = tooOld != nil
	return out.Index, nil
}

func entryKey(e *configentry.Entry) string { return e.Kind + "/" + catalog.Fold(e.Name) }

// lacksPolicies reports whether an old server on the way from the primary has dropped the traffic policies from out. It returns
// false if the primary itself is too old to have any.
func (s *Replicator) lacksPolicies(out *rpc.ConfigEntriesReply) bool {
	if out.WithPolicies || slices.ContainsFunc(out.Entries, (*configentry.Entry).IsPolicy) {
		return false
	}
	_, old := s.Outdated(capability.Steering)
	return !slices.Contains(old, s.Primary())
}

func (s *Replicator) writeConfigReplica(ctx context.Context, c *fsm.ChangeConfig) error {
	c.Copied = true
	return s.Write(ctx, func(ctx context.Context) (uint64, error) {
		_, err := store.ChangeConfig(ctx, s.Store, c)
		return 0, err
	})
}
