package daemon

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"runtime"
	"strconv"

	"consul.internal/catalog"
	"consul.internal/configs"
	"consul.internal/httpapi"
	"consul.internal/internal/fault"
	"consul.internal/internal/tlsx"
	"consul.internal/internal/version"
	"go.uber.org/zap"
)

// process lets the HTTP API show and control the daemon.
type process struct{ d *Daemon }

var _ httpapi.Process = process{}

func (p process) Reload(ctx context.Context) error {
	if p.d.opts.Reload == nil {
		return fault.Newf(fault.Invalid, "this agent was started without a configuration that could be reloaded")
	}
	return p.d.opts.Reload(ctx)
}

func (p process) Leave(ctx context.Context) error { return p.d.leaveFor(ctx) }

// Self describes the process without any secret.
func (p process) Self() httpapi.Self {
	d := p.d
	s := d.settings
	return httpapi.Self{
		Config: map[string]any{
			"Datacenter": s.Node.Datacenter, "PrimaryDatacenter": s.Node.PrimaryDatacenter,
			"NodeName": s.Node.Name, "NodeID": d.nodeID, "Server": s.Server.Enabled,
			"Revision": version.Revision, "Version": version.Human(), "BuildDate": version.BuildDate,
		},
		DebugConfig: debugConfig(s, d.nodeID),
		Coord:       coordinates{d}.now(),
		Member:      d.pools.MemberList().Self(false),
		Stats:       p.stats(),
		Meta:        d.local.Node().Meta,
	}
}

func (p process) stats() map[string]map[string]string {
	d, s, pools := p.d, p.d.settings, p.d.pools.MemberList()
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
			"prerelease": version.Prerelease, "revision": version.Revision,
			"version": version.Version, "version_metadata": "",
		},
		"consul": {"server": strconv.FormatBool(s.Server.Enabled), "acl": map[bool]string{true: "enabled", false: "disabled"}[s.ACL.Enabled]},
		"runtime": {
			"os": runtime.GOOS, "arch": runtime.GOARCH, "version": runtime.Version(),
			"max_procs": strconv.Itoa(runtime.GOMAXPROCS(0)), "goroutines": strconv.Itoa(runtime.NumGoroutine()),
			"cpu_count": strconv.Itoa(runtime.NumCPU()),
		},
	}
	maps.Copy(stats, pools.Stats())
	if d.store != nil {
		stats["consul"]["bootstrap"] = strconv.FormatBool(s.Server.Bootstrap)
		stats["consul"]["known_datacenters"] = strconv.Itoa(len(d.pools.Datacenters()))
		stats["consul"]["leader"] = strconv.FormatBool(d.store.IsLeader())
		stats["consul"]["leader_addr"] = d.store.LeaderAddr()
		stats["raft"] = d.store.Stats()
	} else {
		stats["consul"]["known_servers"] = strconv.Itoa(pools.Servers())
	}
	return stats
}

// Reload applies the settings that can change without a restart, and logs those that
// cannot. It validates everything before it changes anything. The agent's identity and
// its listeners stay as they were at the start.
func (d *Daemon) Reload(next *configs.Settings) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	httpCfg := next.HTTP
	dnsOn, httpOn := len(next.DNS.Addrs) > 0 && d.dns != nil, httpCfg.On() && d.http != nil
	if dnsOn {
		if err := next.DNS.Validate(); err != nil {
			return fmt.Errorf("could not reload dns_config: %w", err)
		}
	}
	if httpOn {
		httpCfg.NodeName, httpCfg.Datacenter = d.settings.Node.Name, d.settings.Node.Datacenter
		if err := httpCfg.Validate(); err != nil {
			return fmt.Errorf("could not reload http_config: %w", err)
		}
	}
	if _, err := tlsx.New(tlsConfig(next)); err != nil {
		return fmt.Errorf("could not reload the tls block: %w", err)
	}
	if err := d.local.Reload(&next.Agent.Set); err != nil {
		return fmt.Errorf("could not reload services and checks: %w", err)
	}
	errs := []error{d.tls.Reload(tlsConfig(next))}
	for _, w := range d.tls.Warnings() {
		d.log.Warn(w)
	}
	if dnsOn {
		errs = append(errs, d.dns.Reload(next.DNS))
	}
	if httpOn {
		errs = append(errs, d.http.Reload(httpCfg))
	}
	d.callLimits.reload(&next.Limits)
	d.mux.SetLimit(next.Limits.RPCMaxConnsPerClient)
	d.router.SetCallTimeout(next.Limits.RPCClientTimeout)
	errs = append(errs, d.watch.Reload(next))
	changed, _ := configs.Diff(d.latest, next)
	_, restart := configs.Diff(d.settings, next) // the running settings are those of the start
	if len(restart) > 0 {
		d.log.Warn("these settings changed but need a restart to take effect", zap.Strings("keys", restart))
	}
	d.opts.Metrics.SetFilter(metricsFilter(next))
	d.tokens.Reload(agentTokens(d.settings.ACL.Enabled, next))
	d.setDefaultPolicy(next)
	d.local.SyncNow() // new tokens may permit what was refused
	d.views.all.SetMaxStale(next.DNS.MaxStale)
	d.latest = next
	d.log.Info("Configuration reloaded", zap.Strings("changed", changed))
	return errors.Join(errs...)
}
