package server_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/internal/metrics"
	"consul.internal/model/catalog"
	"consul.internal/model/definition"
	"consul.internal/rpc"
	"consul.internal/server"
	"consul.internal/test/servertest"
)

func TestHealthMetrics(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, r := servertest.OpenWith(t, func(*server.Deps) {}), metrics.New(metrics.DefaultConfig())
		s.PublishMetrics(r)
		shows := func(series int, lines ...string) {
			t.Helper()
			<-time.After(metrics.Interval)
			text := string(r.PrometheusText())
			if got := strings.Count(text, "\nconsul_health_instances{"); got != series {
				t.Errorf("%d series, want %d", got, series)
			}
			for _, line := range lines {
				if !strings.Contains(text, line+"\n") {
					t.Errorf("there is no %s", line)
				}
			}
		}
		servertest.PlaceInZones(t, s, "web", "a", "b", "C")
		servertest.Do(t, s, rpc.CatalogRegister, &rpc.RegisterRequest{Registration: catalog.Registration{
			Node: &catalog.Node{Name: "node-b", Address: "10.0.0.1"}, SkipNodeUpdate: true,
			Checks: []*catalog.Check{{CheckID: catalog.NodeMaintenance, Status: catalog.Critical}},
		}})
		shows(4, `"web",status="passing"} 1`, `"web",status="warning"} 0`, `"web",status="critical"} 1`, `"web",status="maintenance"} 1`)

		for n := range 2600 {
			servertest.PlaceInZones(t, s, fmt.Sprint("s", n), "a")
		}
		servertest.PlaceInZones(t, s, "zzz", "D")
		shows(10000, `"zzz",status="critical"} 1`, `"web",status="critical"} 1`, `consul_health_services_omitted{datacenter="dc1"} 102`)

		servertest.Do(t, s, rpc.CatalogDeregister, &rpc.DeregisterRequest{Deregistration: catalog.Deregistration{Node: "node-a"}})
		shows(8, `consul_health_services_omitted{datacenter="dc1"} 0`)

		const name = "db"
		servertest.Do(t, s, rpc.CatalogRegister, &rpc.RegisterRequest{Registration: catalog.Registration{
			Node: &catalog.Node{Name: name, Address: "10.0.0.1"}, Service: &catalog.Service{Name: name},
			Checks: []*catalog.Check{{CheckID: catalog.ServiceMaintenancePrefix + name, ServiceID: name, Status: catalog.Critical}},
		}})
		servertest.Do(t, s, rpc.CatalogRegister, &rpc.RegisterRequest{Registration: catalog.Registration{
			Node: &catalog.Node{Name: name, Address: "10.0.0.1"},
			Service: &catalog.Service{Kind: definition.KindProxy, Name: name + "-sidecar-proxy", Port: 1,
				Proxy: catalog.Proxy{DestinationServiceName: name, DestinationServiceID: name}},
			Checks: []*catalog.Check{{CheckID: "alias", ServiceID: name + "-sidecar-proxy", Status: catalog.Critical}},
		}})
		shows(16, name+`-sidecar-proxy",status="maintenance"} 1`, name+`-sidecar-proxy",status="critical"} 0`)

		r.SetFilter(metrics.Filter{})
		shows(0)
	})
}
