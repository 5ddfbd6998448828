package replication

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/model/configentry"
	"consul.internal/model/promotion"
	"consul.internal/rpc"
	"consul.internal/store"
	"consul.internal/store/fsm"
)

func (pl *puller) pullEntries(ctx context.Context, index uint64) (uint64, error) {
	in := &rpc.ConfigListRequest{ReadOptions: pl.PrimaryReadOptions(index), WithPolicies: true, WithNetworks: true, AwaitZones: pl.zones != nil}
	out, err := rpc.Call(ctx, &pl.source, rpc.ConfigList, in)
	if err != nil {
		return 0, err
	}
	if !out.WithPolicies || !out.WithNetworks { // the reply omits entries, whose copies must not be deleted
		return 0, errOldPrimary(pl.Primary())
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
	if err := pl.saveUnreplicated(ctx, promotion.ConfigEntry, entryObjects(out.Entries)); err != nil {
		return 0, err
	}
	return out.Index, pl.replaceEntries(ctx, out.Entries)
}

// replaceEntries writes the entries that differ from their copies, and deletes the copies that the primary does not have. An entry
// that a server of this datacenter cannot read does not hold back the others, such as an intention that denies.
func (pl *puller) replaceEntries(ctx context.Context, want []*configentry.Entry) (refused error) {
	_, have := pl.Store.State().ConfigEntries().List(nil, "")
	put, gone := diff(have, want, entryKey, (*configentry.Entry).Same)
	for _, e := range put {
		own, err := e.Clone() // e may be shared
		if err == nil {
			err = own.Prepare()
		}
		if err != nil {
			return fault.Newf(fault.Invalid, "config entry %s/%s: %w", e.Kind, e.Name, err)
		}
		own.Active = e.Active
		if err := pl.writeConfigReplica(ctx, &fsm.ChangeConfig{Put: own}); errors.Is(err, fault.Conflict) {
			refused = fmt.Errorf("config entry %s/%s: %w", e.Kind, e.Name, err)
		} else if err != nil {
			return err
		}
	}
	for _, e := range have {
		if !slices.Contains(gone, entryKey(e)) {
			continue
		}
		if err := pl.writeConfigReplica(ctx, &fsm.ChangeConfig{Kind: e.Kind, Name: e.Name}); err != nil {
			return err
		}
	}
	return refused
}

func entryKey(e *configentry.Entry) string { return e.Kind + "/" + catalog.Fold(e.Name) }

func (s *Replicator) writeConfigReplica(ctx context.Context, c *fsm.ChangeConfig) error {
	c.Copied = true
	return s.Write(ctx, func(ctx context.Context) (uint64, error) {
		_, err := store.ChangeConfig(ctx, s.Store, c)
		return 0, err
	})
}
