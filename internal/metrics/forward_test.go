package metrics

import (
	"strings"
	"testing"
	"time"
)

func TestForward(t *testing.T) {
	cfg := DefaultConfig()
	cfg.Retention = time.Hour
	to, label := New(cfg), Label{Name: "side", Value: "inbound"}
	pass := func(from *Registry) {
		for _, d := range from.Take(false) {
			to.Add(d)
		}
	}
	for range 2 {
		from := New(Config{Filter: Filter{Default: true}})
		for step := 1; step <= 2; step++ {
			from.Counter(MeshConnections, label).Reach(uint64(5 * step))
			from.Counter(MeshSent, label).Reach(0)
			from.Gauge(MeshOpen, label).Set(float64(4 - step))
			for range 1000 { // more than a window keeps
				from.Timer(MeshConnect, label).Observe(2 * time.Millisecond)
			}
			pass(from)
			pass(from)
		}
		if left := from.Take(false); len(left) > 0 {
			t.Errorf("nothing has changed, but Take returns %v", left)
		}
	}
	text := string(to.PrometheusText())
	for _, want := range []string{
		`_connections{side="inbound"} 20`, `_sent_bytes{side="inbound"} 0`, `_open{side="inbound"} 4`,
		`_connect_time_count{side="inbound"} 4000`, `_connect_time_sum{side="inbound"} 8000`,
	} {
		if !strings.Contains(text, "consul_mesh_proxy"+want+"\n") {
			t.Errorf("no %s in\n%s", want, text)
		}
	}
}
