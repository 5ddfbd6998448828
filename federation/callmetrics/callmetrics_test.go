package callmetrics

import (
	"context"
	"errors"
	"strings"
	"testing"

	"consul.internal/federation"
	"consul.internal/internal/fault"
	"consul.internal/internal/metrics"
	"consul.internal/model/catalog"
	"consul.internal/rpc"
	"consul.internal/test/stubs"
	"go.uber.org/zap"
)

// serverFunc is a server whose Call method is the function.
type serverFunc func(method string, out any) error

func (f serverFunc) Call(_ context.Context, method string, _, out any) error { return f(method, out) }
func (f serverFunc) ServeStream(context.Context, string, rpc.Stream) error {
	return errors.ErrUnsupported
}
func (f serverFunc) LeaderID() string { return "" }

// TestServerMetrics checks the metrics for operations that a server performs.
func TestServerMetrics(t *testing.T) {
	r := metrics.New(metrics.DefaultConfig())
	bad, notLeader := errors.New("bad"), fault.Newf(fault.NotLeader, "another leads")
	next := serverFunc(func(method string, out any) error {
		switch out := out.(type) {
		case *rpc.InstancesReply:
			if method == rpc.CatalogService.Name {
				out.Instances = []*catalog.Instance{{Service: &catalog.Service{Name: "web"}}}
			}
		case *rpc.NodesReply:
			got := string(r.PrometheusText())
			if !strings.Contains(got, "consul_rpc_queries_blocking 1\n") {
				t.Errorf("while a query blocks: %s", got)
			}
			return bad
		case *rpc.KeyApplyReply:
			return notLeader
		}
		return nil
	})
	p := NewServer(next, r, func() bool { return true })
	call := func(method string, in, out any) {
		t.Helper()
		if err := p.Call(t.Context(), method, in, out); err != nil && !errors.Is(err, bad) && !errors.Is(err, notLeader) {
			t.Error(err)
		}
	}
	call(rpc.CatalogRegister.Name, &rpc.RegisterRequest{}, &rpc.Empty{})
	call(rpc.CatalogDeregister.Name, &rpc.DeregisterRequest{}, &rpc.Empty{})
	call(rpc.CatalogService.Name, &rpc.ServiceRequest{Service: "WEB"}, &rpc.InstancesReply{})
	call(rpc.HealthService.Name, &rpc.ServiceRequest{Service: "invented by somebody"}, &rpc.InstancesReply{})
	call(rpc.HealthService.Name, &rpc.ServiceRequest{Service: "web", Passing: true}, &rpc.InstancesReply{})
	call(rpc.CatalogNodes.Name, &rpc.NodesRequest{ReadOptions: rpc.ReadOptions{MinIndex: 7}}, &rpc.NodesReply{})
	call(rpc.KeyApply.Name, &rpc.KeyApplyRequest{}, &rpc.KeyApplyReply{}) // fails with NotLeader, since another server performs it
	call(rpc.SessionRenew.Name, &rpc.SessionRequest{}, &rpc.SessionsReply{})
	got := string(r.PrometheusText())
	for _, want := range []string{
		"consul_catalog_register_count 1", "consul_catalog_deregister_count 1", `consul_catalog_service_query{service="web"} 1`,
		"consul_health_service_not_found 1", "consul_rpc_request 7", "consul_rpc_query 4", "consul_rpc_request_error 1", "consul_session_renew_count 1",
		`consul_rpc_server_call_count{method="Catalog.Register",request_type="write",rpc_type="internal",errored="false",leader="true"} 1`,
		`consul_rpc_server_call_count{method="Catalog.Nodes",request_type="read",rpc_type="internal",errored="true",leader="true"} 1`,
	} {
		if !strings.Contains(got, "\n"+want+"\n") {
			t.Errorf("no %q in\n%s", want, got)
		}
	}
	if strings.Contains(got, "invented") {
		t.Errorf("a request sets the value of a label:\n%s", got)
	}
	if strings.Contains(got, "kvs_apply") {
		t.Errorf("an operation that another server performs is counted:\n%s", got)
	}
	for method, name := range timed() {
		if _, known := rpc.All()[method]; !known {
			t.Errorf("there is no operation %s", method)
		}
		if d, known := metrics.Defined(name); !known || d.Kind != "timer" {
			t.Errorf("%s is no timer: %+v", name, d)
		}
	}
}

// TestClientMetrics checks the metrics for operations that an agent sends to
// servers.
func TestClientMetrics(t *testing.T) {
	r := metrics.New(metrics.DefaultConfig())
	noServers, err := federation.New(federation.Config{Datacenter: "dc1"}, stubs.Router(federation.Deps{Logger: zap.NewNop()}))
	if err != nil {
		t.Fatal(err)
	}
	defer noServers.Close()
	c := NewClient(noServers, r, false, "dc1")
	if err := c.Call(t.Context(), rpc.CatalogNodes.Name, &rpc.NodesRequest{}, &rpc.NodesReply{}); err == nil {
		t.Error("no error without servers")
	}
	in := func(dc string) *rpc.NodesRequest {
		return &rpc.NodesRequest{ReadOptions: rpc.ReadOptions{Target: rpc.Target{Datacenter: dc}}}
	}
	var answer error
	answers := NewClient(serverFunc(func(string, any) error { return answer }), r, true, "dc1")
	for _, dc := range []string{"dc1", "dc2", ""} {
		if err := answers.Call(t.Context(), rpc.CatalogNodes.Name, in(dc), &rpc.NodesReply{}); err != nil {
			t.Error(err)
		}
	}
	answer = fault.Newf(fault.NoRoute, "No path to datacenter")
	if err := answers.Call(t.Context(), rpc.CatalogNodes.Name, in("invented"), &rpc.NodesReply{}); !errors.Is(err, fault.NoRoute) {
		t.Errorf("a datacenter that does not exist: %v", err)
	}
	got := string(r.PrometheusText())
	for _, want := range []string{"consul_client_rpc 1\n", "consul_client_rpc_failed 1\n", "consul_rpc_cross_dc{datacenter=\"dc2\"} 1\n"} {
		if !strings.Contains(got, want) {
			t.Errorf("no %q in\n%s", want, got)
		}
	}
	if strings.Count(got, "\nconsul_rpc_cross_dc{") != 1 {
		t.Errorf("a request sets the value of a label:\n%s", got)
	}
}

// TestWaits checks that waits recognizes blocking queries of every type.
func TestWaits(t *testing.T) {
	o := rpc.ReadOptions{MinIndex: 1}
	for _, in := range []any{
		&rpc.ServiceRequest{ReadOptions: o}, &rpc.NodesRequest{ReadOptions: o}, &rpc.ServicesRequest{ReadOptions: o},
		&rpc.NodeRequest{ReadOptions: o}, &rpc.ChecksRequest{ReadOptions: o}, &rpc.StateRequest{ReadOptions: o},
	} {
		if !waits(in) {
			t.Errorf("waits(%T) = false, want true", in)
		}
	}
	if waits(&rpc.RegisterRequest{}) || waits(&rpc.NodesRequest{}) {
		t.Error("a request that does not block counts as blocking")
	}
}
