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
	"consul.internal/server/tablecopy"
	"consul.internal/store"
	"consul.internal/store/fsm"
)

func (pl *puller) pullEntries(ctx context.Context, index uint64) (uint64, error) {
	d, err := tablecopy.Entries().Fetch(ctx, copyRequest(pl, promotion.ConfigEntry, &pl.progress.entries, index, pl.entryPage))
	if err == nil && pl.zones != nil && !pl.deps.Zones.HasZones() {
		err = pl.noteNoZones(ctx)
	}
	if err == nil && d.All {
		err = pl.saveUnreplicated(ctx, promotion.ConfigEntry, entryObjects(d.Want))
	}
	if err != nil {
		return 0, err
	}
	return d.Finish(pl.replaceEntries(ctx, d.Have, d.Want))
}

func (pl *puller) entryPage(ctx context.Context, index uint64, in *rpc.CopyRequest) (page tablecopy.Page[configentry.Entry], _ error) {
	out, err := rpc.Call(ctx, &pl.source, rpc.ConfigList, &rpc.ConfigListRequest{
		ReadOptions: pl.PrimaryReadOptions(index), WithPolicies: true, WithNetworks: true, AwaitZones: pl.zones != nil, Copy: in,
	})
	if err != nil {
		return page, err
	}
	if !out.WithPolicies || !out.WithNetworks { // the reply omits entries, whose copies must not be deleted
		return page, errOldPrimary(pl.Primary())
	}
	if out.HasZones && pl.zones != nil {
		close(pl.zones)
		pl.zones = nil
	}
	page.Index, page.Objects, page.Copy = out.Index, out.Entries, out.Copy
	return page, nil
}

// replaceEntries writes the entries that differ from their copies, and deletes the copies that the primary does not have. An entry
// that a server of this datacenter cannot read does not hold back the others, such as an intention that denies.
func (pl *puller) replaceEntries(ctx context.Context, have, want []*configentry.Entry) (refused error) {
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
		if _, isGone := slices.BinarySearch(gone, entryKey(e)); !isGone {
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
