package daemon

import (
	"cmp"
	"context"

	"consul.internal/server/backend"
)

// primary returns the cached name of the primary datacenter. A client agent learns of a new primary when it refreshes its list of
// datacenters.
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

// spreadPromotions is the leader task that tells other datacenters which datacenter was promoted to primary. It first waits until
// the saved list of remote servers has been loaded.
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
