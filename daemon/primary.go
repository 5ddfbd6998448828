package daemon

import (
	"cmp"
	"context"

	"consul.internal/server/backend"
)

// primary returns the primary datacenter from memory. A client agent hears of a promotion with the list of datacenters.
func (d *Daemon) primary() string {
	if d.settings.Server.Enabled {
		return d.srv.Primary()
	}
	return cmp.Or(d.pools.Primary(), d.settings.Node.PrimaryDatacenter)
}

// currentPrimary is like primary, but a client agent first asks its servers.
func (d *Daemon) currentPrimary(ctx context.Context) string {
	d.pools.RefreshDatacenters(ctx)
	return d.primary()
}

// spreadPromotions is a duty of the leader. It begins when the WAN pool has the saved servers.
func (d *Daemon) spreadPromotions(ctx context.Context) {
	if d.pools.Routed(ctx) {
		d.srv.Replicator.SpreadPromotions(ctx)
	}
}

func (d *Daemon) remoteServers() (all []backend.RemoteServer) {
	if pool := d.pools.WAN(); pool != nil {
		for _, sv := range pool.RemoteServers() {
			all = append(all, backend.RemoteServer{
				ID: sv.ID, Name: sv.Name, Datacenter: sv.Datacenter, Level: sv.Level, LastLevel: sv.LastLevel, Failed: sv.Failed,
			})
		}
	}
	return all
}
