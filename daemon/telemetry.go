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
)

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
					fmt.Errorf("telemetry: %s at %s cannot be reached: %w. "+
						"With retry_failed_connection = true the agent starts all the same", c.Protocol, c.Addr, err))
			}
		}
		if err := errors.Join(errs...); err != nil {
			return err
		}
	}
	d.wg.Go(func() { d.opts.Metrics.Push(life, d.log.Named("telemetry"), list...) })
	return nil
}

// publishHost registers host metrics, including disk usage for dataDir's file system.
func publishHost(r *metrics.Registry, dataDir string) {
	if dataDir == "" {
		dataDir = "/"
	}
	path := metrics.Label{Name: "path", Value: dataDir}
	before := map[string]machine.Times{}
	var looked time.Time
	r.OnCollect(func() {
		if time.Since(looked) < metrics.Interval {
			return
		}
		looked = time.Now()
		root := os.DirFS("/")
		m := machine.Read(root, dataDir)
		for name, key := range map[string]string{
			metrics.HostMemoryTotal: "total", metrics.HostMemoryAvailable: "available",
			metrics.HostMemoryFree: "free", metrics.HostMemoryUsed: "used",
		} {
			if v, ok := m.Memory[key].(uint64); ok {
				r.Gauge(name).Set(float64(v))
			}
		}
		r.Gauge(metrics.HostUptime).Set(float64(m.Host.Uptime))
		r.Gauge(metrics.HostDiskSize, path).Set(float64(m.Disk.Total))
		r.Gauge(metrics.HostDiskFree, path).Set(float64(m.Disk.Free))
		r.Gauge(metrics.HostDiskUsed, path).Set(float64(m.Disk.Used))
		r.Gauge(metrics.HostDiskPercent, path).Set(m.Disk.UsedPercent)
		r.Gauge(metrics.HostDiskInodes, path).Set(m.Disk.InodesUsedPercent)
		now := machine.ProcessorTimes(root)
		for cpu, t := range now {
			label := metrics.Label{Name: "cpu", Value: cpu}
			for name, v := range t.Since(before[cpu]).Shares() {
				r.Gauge("host.cpu."+name, label).Set(v)
			}
		}
		before = now
	})
}
