package daemon

import (
	"context"
	"maps"
	"runtime"
	"strconv"

	"consul.internal/configs/debugconfig"
	"consul.internal/httpapi"
	"consul.internal/internal/version"
	"consul.internal/model/catalog"
)

// process lets the HTTP API show and control the daemon.
type process struct{ d *Daemon }

var _ httpapi.Process = process{}

func (p process) Leave(ctx context.Context) (httpapi.LeaveResult, error) {
	err := p.d.leaveFor(ctx)
	result := httpapi.LeaveResult{Unheard: p.d.unheard}
	if p.d.stays {
		result.Stays = &httpapi.LastServer{Datacenter: p.d.settings.Node.Datacenter, Federated: len(p.d.pools.Datacenters()) > 1}
	}
	return result, err
}

// Self returns the agent's description for /v1/agent/self, with secrets redacted.
func (p process) Self() httpapi.Self {
	d := p.d
	s := d.settings
	return httpapi.Self{
		Config: map[string]any{
			"Datacenter": s.Node.Datacenter, "PrimaryDatacenter": d.primary(),
			"NodeName": s.Node.Name, "NodeID": d.nodeID, "Server": s.Server.Enabled,
			"Revision": version.Revision(), "Version": version.Version, "BuildDate": version.BuildDate(),
		},
		DebugConfig: debugconfig.Of(d.withSecurityOf(d.latest.Load()), d.nodeID),
		Coord:       d.pools.Coordinate(),
		Member:      d.pools.Self(false),
		Stats:       p.stats(),
		Meta:        d.local.Node().Meta,
	}
}

func (p process) stats() map[string]map[string]string {
	d, s := p.d, p.d.settings
	ttls, monitors := 0, 0
	checks := d.local.Checks()
	for _, c := range checks {
		if c.Type == "ttl" {
			ttls++
		} else if c.Type != string(catalog.Maintenance) {
			monitors++
		}
	}
	stats := map[string]map[string]string{
		"agent": {
			"check_monitors": strconv.Itoa(monitors), "check_ttls": strconv.Itoa(ttls),
			"checks": strconv.Itoa(len(checks)), "services": strconv.Itoa(len(d.local.Services())),
		},
		"build": {
			"prerelease": "", "revision": version.Revision(),
			"version": version.API, "version_metadata": version.Release,
		},
		"consul": {"server": strconv.FormatBool(s.Server.Enabled),
			"acl": map[bool]string{true: "enabled", false: "disabled"}[s.ACL.Enabled]},
		"runtime": {
			"os": runtime.GOOS, "arch": runtime.GOARCH, "version": runtime.Version(),
			"max_procs": strconv.Itoa(runtime.GOMAXPROCS(0)), "goroutines": strconv.Itoa(runtime.NumGoroutine()),
			"cpu_count": strconv.Itoa(runtime.NumCPU()),
		},
	}
	maps.Copy(stats, d.pools.Stats())
	if lost := d.lostAddressStats(); len(lost) > 0 {
		stats["lost_addresses"] = lost
	}
	if d.store != nil {
		stats["consul"]["bootstrap"] = strconv.FormatBool(s.Server.Bootstrap)
		stats["consul"]["known_datacenters"] = strconv.Itoa(len(d.pools.Datacenters()))
		stats["consul"]["leader"] = strconv.FormatBool(d.store.IsLeader())
		stats["consul"]["leader_addr"] = d.store.LeaderAddr()
		stats["raft"] = d.store.Stats()
		if s.Snapshots.Interval > 0 {
			stats["snapshots"] = d.backups.Stats()
		}
		if peers := d.expiringPeers(); len(peers) > 0 {
			stats["expiring_peers"] = peers
		}
	} else {
		stats["consul"]["known_servers"] = strconv.Itoa(len(d.pools.Servers()))
	}
	return stats
}
