package agent

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"consul.internal/model/catalog"
	"consul.internal/model/definition"
)

// portsOfSidecar is a Proxy that keeps what it knows about named ports.
type portsOfSidecar struct {
	own       catalog.ServicePorts
	upstreams []definition.Upstream
}

func (p *portsOfSidecar) Set(svc *catalog.Service, local definition.Sidecar, _ func() string) {
	p.own, p.upstreams = local.Ports, definition.Upstreams(&svc.Proxy)
}
func (p *portsOfSidecar) Remove(string) {}

func TestSidecarKnowsNamedPorts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := DefaultConfig()
		cfg.NodeName, cfg.Address, cfg.DataDir = "n", "192.0.2.1", t.TempDir()
		var hashes []string
		for _, step := range []struct{ register, want int }{{81, 81}, {0, 81}, {82, 82}} {
			l, err := New(cfg, withStubs(Deps{Caller: runningSidecars{}}))
			if err != nil {
				t.Fatal(err)
			}
			proxy := new(portsOfSidecar)
			l.UseProxy(proxy)
			if err = l.Open(t.Context()); err == nil && step.register != 0 {
				def, _ := definition.DecodeService(strings.NewReader(fmt.Sprintf(`{"Name": "web",
					"Ports": [{"Name": "http", "Port": 80, "Default": true}, {"Name": "admin", "Port": %d}],
					"Connect": {"SidecarService": {"Check": {"TTL": "1h"}, "Proxy": {"Upstreams": [
						{"DestinationName": "db", "LocalBindPort": 1},
						{"destination_name": "db", "destination_port": "raft", "local_bind_port": 2}]}}}}`, step.register)))
				err = l.RegisterService(t.Context(), def, RegisterOptions{})
			}
			if err != nil {
				t.Fatal(err)
			}
			info, err := l.Service("web" + definition.SidecarSuffix)
			_ = l.Close()
			if err != nil || proxy.own.Named("admin").Port != step.want || !slices.Equal(info.DestinationPorts, proxy.own) ||
				proxy.upstreams[1].Port != "raft" {
				t.Fatalf("step %+v: proxy = %+v, Service = %+v, %v; want the step's admin port, equal destination ports and upstream port raft",
					step, proxy, info, err)
			}
			hashes = append(hashes, info.ContentHash)
		}
		if hashes[0] != hashes[1] || hashes[1] == hashes[2] {
			t.Errorf("the hash must change with the ports alone: %v", hashes)
		}
	})
}
