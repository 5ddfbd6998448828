package machine

import (
	"os"
	"time"

	"consul.internal/internal/metrics"
)

// PublishMetrics registers host metrics, including disk usage for dataDir's file system.
func PublishMetrics(r *metrics.Registry, dataDir string) {
	if dataDir == "" {
		dataDir = "/"
	}
	path := metrics.Label{Name: "path", Value: dataDir}
	before := map[string]Times{}
	var looked time.Time
	r.OnCollect(func() {
		if time.Since(looked) < metrics.Interval {
			return
		}
		looked = time.Now()
		root := os.DirFS("/")
		m := Read(root, dataDir)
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
		now := ProcessorTimes(root)
		for cpu, t := range now {
			label := metrics.Label{Name: "cpu", Value: cpu}
			for name, v := range t.Since(before[cpu]).Shares() {
				r.Gauge("host.cpu."+name, label).Set(v)
			}
		}
		before = now
	})
}
