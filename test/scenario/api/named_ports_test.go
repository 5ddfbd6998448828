package api_test

import (
	"slices"
	"testing"

	"github.com/hashicorp/consul/api"
	"github.com/miekg/dns"

	"consul.internal/test/lab"
)

// TestNamedPorts checks that named ports are stored and returned however the service
// was registered, and that DNS answers with the default port.
func TestNamedPorts(t *testing.T) {
	lab.Bubble(t, func(t *testing.T) {
		cluster, n := lab.StartServer(t, "-dev", "-hcl",
			`service { name = "file" ports = [{ name = "metrics" port = 9090 }, { name = "http" port = 8080 default = true }] }`)
		want := api.ServicePorts{{Name: "metrics", Port: 9090}, {Name: "http", Port: 8080, Default: true}}
		if err := n.Client.Agent().ServiceRegister(&api.AgentServiceRegistration{Name: "http", Ports: want}); err != nil {
			t.Fatal(err)
		}
		if _, err := n.Client.Catalog().Register(&api.CatalogRegistration{Node: "far", Address: "192.0.2.1",
			Service: &api.AgentService{Service: "catalog", Ports: want}}, nil); err != nil {
			t.Fatal(err)
		}
		txn := func(s api.AgentService) (bool, *api.TxnResponse) {
			ok, out, _, err := n.Client.Txn().Txn(api.TxnOps{{Service: &api.ServiceTxnOp{Verb: api.ServiceSet, Node: "far",
				Service: s}}}, nil)
			if err != nil {
				t.Fatal(err)
			}
			return ok, out
		}
		if ok, out := txn(api.AgentService{ID: "txn", Service: "txn", Ports: want}); !ok {
			t.Fatalf("the transaction with ports = %+v, want success", out)
		}
		for _, name := range []string{"file", "http", "catalog", "txn"} {
			var got []*api.ServiceEntry
			cluster.Eventually(lab.Freshness, name, func() error {
				got, _, _ = n.Client.Health().Service(name, "", false, nil)
				return lab.Unless(len(got) == 1, "got %d instances, want 1", len(got))
			})
			if s := got[0].Service; s.Port != 8080 || !slices.Equal(s.Ports, want) {
				t.Errorf("%s: port %d, ports %+v", name, s.Port, s.Ports)
			}
			flat, _, err := n.Client.Catalog().Service(name, "", &api.QueryOptions{
				Filter: "ServicePort == 8080 and ServicePorts.Name == metrics",
			})
			if err != nil || len(flat) != 1 || flat[0].ServicePort != 8080 {
				t.Errorf("%s in the catalog: %+v, %v", name, flat, err)
			}
			cluster.Eventually(lab.Freshness, name+" in DNS", func() error {
				answer := n.Dig(name+".service.consul.", dns.TypeSRV).Answer
				return lab.Unless(len(answer) == 1 && answer[0].(*dns.SRV).Port == 8080, "got %v, want port 8080", answer)
			})
		}
		own, err := n.Client.Agent().Services()
		if err != nil || !slices.Equal(own["file"].Ports, want) || !slices.Equal(own["http"].Ports, want) {
			t.Errorf("the agent's services: %+v, %v", own, err)
		}

		// Every API refuses a list without a default port, as the official client's type
		// does.
		wrong := api.ServicePorts{{Name: "a", Port: 1}, {Name: "b", Port: 2}}
		const why = "one of the Ports must be marked as Default"
		lab.Refused(t, n.Client.Agent().ServiceRegister(&api.AgentServiceRegistration{Name: "wrong", Ports: wrong}), 400, why)
		_, err = n.Client.Catalog().Register(&api.CatalogRegistration{
			Node: "far", Address: "192.0.2.1", Service: &api.AgentService{Service: "wrong", Ports: wrong},
		}, nil)
		lab.Refused(t, err, 500, why)
		if ok, out := txn(api.AgentService{ID: "wrong", Service: "wrong", Ports: wrong}); ok || len(out.Errors) != 1 {
			t.Errorf("a transaction accepted ports without a default: %+v", out)
		}
	})
}
