package api_test

import (
	"testing"

	"github.com/hashicorp/consul/api"

	"consul.internal/test/lab"
)

// TestLocality checks that the regions and zones of nodes and services are stored, from
// configuration files, the agent API and the catalog API.
func TestLocality(t *testing.T) {
	lab.Bubble(t, func(t *testing.T) {
		cluster, n := lab.StartServer(t, "-dev", "-hcl",
			`locality { region = "r0" } service { name = "file" locality { region = "r1" zone = "z1" } }`)
		if err := n.Client.Agent().ServiceRegister(&api.AgentServiceRegistration{Name: "http", Locality: &api.Locality{Region: "r2"}}); err != nil {
			t.Fatal(err)
		}
		if _, err := n.Client.Catalog().Register(&api.CatalogRegistration{Node: "far", Address: "192.0.2.1", Locality: &api.Locality{Zone: "z3"},
			Service: &api.AgentService{Service: "far", Ports: api.ServicePorts{{Name: "http", Port: 8080, Default: true}},
				Locality: &api.Locality{Region: "r4", Zone: "z4"}}}, nil); err != nil {
			t.Fatal(err)
		}
		for name, want := range map[string][2]api.Locality{
			"file": {{Region: "r0"}, {Region: "r1", Zone: "z1"}}, "http": {{Region: "r0"}, {Region: "r2"}},
			"far": {{Zone: "z3"}, {Region: "r4", Zone: "z4"}},
		} {
			var got []*api.ServiceEntry
			cluster.Eventually(lab.Freshness, name, func() error {
				got, _, _ = n.Client.Health().Service(name, "", false, nil)
				return lab.Unless(len(got) == 1, "got %d instances, want 1", len(got))
			})
			if node, service := got[0].Node.Locality, got[0].Service.Locality; node == nil || service == nil ||
				*node != want[0] || *service != want[1] {
				t.Errorf("%s: node %+v, service %+v, want %+v", name, node, service, want)
			}
			if port := got[0].Service.Port; name == "far" && port != 8080 {
				t.Errorf("a port in a list became %d", port)
			}
			flat, _, err := n.Client.Catalog().Service(name, "", nil)
			if err != nil || len(flat) != 1 || flat[0].ServiceLocality == nil || *flat[0].ServiceLocality != want[1] {
				t.Errorf("%s in the catalog: %+v, %v", name, flat, err)
			}
		}
	})
}
