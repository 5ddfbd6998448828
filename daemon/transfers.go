package daemon

import (
	"consul.internal/catalog"
	"consul.internal/dnsserver/transfer"
)

// openTransfers creates the server for zone transfers if the configuration has
// secondaries.
func (d *Daemon) openTransfers() (err error) {
	d.transfers, err = transfer.New(transfer.Deps{
		Logger:   d.log.Named("dns"),
		Snapshot: func() []catalog.Change { return d.store.State().AllChanges() },
		Ready:    d.store.Ready, Index: d.views.dir.Index, Guarded: d.settings.ACL.Enabled,
	})
	if err == nil {
		d.onClose("zone transfers", d.transfers.Close)
	}
	return err
}

// applyBatch passes changes of the state to the DNS answers first and then to the
// zone transfers, which must not be ahead of them.
func (d *Daemon) applyBatch(b catalog.Batch) {
	d.addDefaultIntention(b)
	d.views.feed.Apply(b)
	d.transfers.Apply(b)
	d.views.bridges.changed()
	if b.Reset { // a snapshot lacks the members and services that are newer
		d.local.SyncNow()
		d.pools.notifyLeader()
	}
}
