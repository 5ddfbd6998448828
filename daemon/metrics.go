package daemon

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"consul.internal/configs"
	"consul.internal/httpapi/machine"
	"consul.internal/internal/metrics"
	"consul.internal/internal/tlsx"
	"consul.internal/internal/version"
)

// MetricsConfig derives the metrics registry's configuration from the telemetry settings.
func MetricsConfig(s *configs.Settings) metrics.Config {
	return metrics.Config{
		Prefix: s.Telemetry.Prefix, Retention: s.Telemetry.PrometheusRetention, Filter: metricsFilter(s), Hostname: gaugeHost(s),
	}
}

func metricsFilter(s *configs.Settings) metrics.Filter {
	return metrics.Filter{Prefixes: s.Telemetry.PrefixFilter, Default: s.Telemetry.FilterDefault}
}

// publish registers the metrics that are computed at collection time.
func (d *Daemon) publish() {
	r := d.opts.Metrics
	r.CollectRuntime()
	d.opts.CPU.PublishMetrics(r)
	r.Gauge(metrics.Version, metrics.Label{Name: "version", Value: version.Version},
		metrics.Label{Name: "pre_release", Value: ""}).Set(1)
	if d.settings.Telemetry.HostMetrics {
		machine.PublishMetrics(r, d.settings.Paths.DataDir)
	}
	r.OnCollect(func() {
		for part, protocol := range map[string]*tlsx.Protocol{"https": d.tls.HTTPS, "internal_rpc": d.tls.InternalRPC} {
			for name, expiry := range map[string]func() (time.Time, bool){
				metrics.TLSExpiry: protocol.Expiry, metrics.TLSCAExpiry: protocol.AuthorityExpiry,
			} {
				g := r.Gauge(name, metrics.Label{Name: "listener", Value: part})
				if end, ok := expiry(); ok {
					g.Set(time.Until(end).Seconds())
				} else {
					g.Unset()
				}
			}
		}
	})
	r.OnCollect(func() { d.pools.Collect(r) })
	r.OnCollect(func() {
		load := d.memory.Load()
		r.Gauge(metrics.RPCRepliesBytes).Set(float64(load.Bytes))
		r.Gauge(metrics.RPCRepliesWaiting).Set(float64(load.Waiting))
		r.Counter(metrics.RPCTooLarge).Reach(load.Refused)
	})
	d.views.all.PublishMetrics(r)
	d.sources.PublishMetrics(r)
	if d.srv == nil {
		return
	}
	d.srv.PublishMetrics(r)
	d.backups.PublishMetrics(r)
	r.OnCollect(func() {
		s := d.mux.Stats()
		r.Counter(metrics.RPCAcceptConn).Reach(s.Accepted)
		r.Counter(metrics.RPCRaftHandoff).Reach(s.Raft)
	})
}

// collectors returns the configured statsd, statsite and DogStatsD sinks.
func collectors(s *configs.Settings, hostname string) []metrics.Collector {
	t := &s.Telemetry
	var out []metrics.Collector
	if t.Statsd != "" {
		out = append(out, metrics.Collector{Protocol: metrics.StatsD, Addr: t.Statsd, Hostname: hostname})
	}
	if t.Statsite != "" {
		out = append(out, metrics.Collector{Protocol: metrics.Statsite, Addr: t.Statsite, Hostname: hostname})
	}
	if t.Dogstatsd != "" { // no Hostname: DogStatsD identifies hosts itself
		out = append(out, metrics.Collector{Protocol: metrics.DogStatsD, Addr: t.Dogstatsd, Tags: t.DogstatsdTags})
	}
	return out
}

// gaugeHost returns the host name to include in gauge names, or "" if disable_hostname is set.
func gaugeHost(s *configs.Settings) string {
	if s.Telemetry.DisableHostname {
		return ""
	}
	name, err := os.Hostname()
	if err != nil {
		return s.Node.Name
	}
	return name
}

// openTelemetry starts pushing metrics to the configured collectors. An unreachable collector is
// an error unless retry_failed_connection is set.
func (d *Daemon) openTelemetry(ctx, life context.Context) error {
	list := collectors(d.settings, gaugeHost(d.settings))
	if len(list) == 0 {
		return nil
	}
	if !d.settings.Telemetry.RetryFailed {
		var errs []error
		for _, c := range list {
			if err := c.Try(ctx); err != nil {
				errs = append(errs,
					fmt.Errorf("telemetry: %s at %s cannot be reached: %w. With retry_failed_connection = true the agent starts anyway", c.Protocol, c.Addr, err))
			}
		}
		if err := errors.Join(errs...); err != nil {
			return err
		}
	}
	d.wg.Go(func() { d.opts.Metrics.Push(life, d.log.Named("telemetry"), list...) })
	return nil
}
