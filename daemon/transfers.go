package daemon

import (
	"consul.internal/dnsserver/transfer"
	"consul.internal/model/changefeed"
)

// openTransfers creates the zone transfer server, which stays idle until it is configured.
func (d *Daemon) openTransfers() (err error) {
	d.transfers, err = transfer.New(transfer.Deps{
		Logger:   d.log.Named("dns"),
		Snapshot: func() []changefeed.Change { return d.store.State().AllChanges() },
		Ready:    d.store.Ready, Index: d.views.dir.Index, Guarded: d.settings.ACL.Enabled,
	})
	if err == nil {
		d.onClose("zone transfers", d.transfers.Close)
	}
	return err
}

// applyBatch distributes a batch of catalog changes. It updates the DNS view first, because zone
// transfers must never be ahead of DNS answers.
func (d *Daemon) applyBatch(b changefeed.Batch) {
	d.addDefaultIntention(b)
	d.views.feed.Apply(b)
	d.transfers.Apply(b)
	d.views.followed.Changed()
	if b.Reset { // a restored snapshot may lack recent members and services
		d.local.SyncNow()
		d.pools.NotifyLeader()
	}
}
