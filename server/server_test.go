package server_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/rpc"
	"consul.internal/server"
	"consul.internal/server/backend"
	"consul.internal/server/leader"
	"consul.internal/store"
	"consul.internal/test/servertest"
	"consul.internal/test/stubs"
	"github.com/hashicorp/raft"
	"go.uber.org/zap/zaptest"
)

func TestOperations(t *testing.T) {
	s, _ := servertest.Open(t, true, 20*time.Second)
	ctx := t.Context()
	if _, err := rpc.Call(ctx, s, rpc.CatalogRegister, servertest.Register("web", 80)); err != nil {
		t.Fatal(err)
	}
	for name, tt := range map[string]struct {
		err  error
		want fault.Kind
	}{
		"another datacenter": {s.Call(ctx, rpc.CatalogNodes.Name,
			&rpc.NodesRequest{ReadOptions: rpc.ReadOptions{Target: rpc.Target{Datacenter: "zz"}}}, new(rpc.NodesReply)), fault.NoRoute},
		"unknown operation": {s.Call(ctx, "No.Such", &rpc.Empty{}, &rpc.Empty{}), fault.NotFound},
		"wrong request":     {s.Call(ctx, rpc.CatalogNodes.Name, &rpc.Empty{}, new(rpc.NodesReply)), fault.Invalid},
		"wrong reply":       {s.Call(ctx, rpc.CatalogNodes.Name, &rpc.NodesRequest{}, &rpc.Empty{}), fault.Invalid},
		"bad filter": {s.Call(ctx, rpc.CatalogNodes.Name,
			&rpc.NodesRequest{ReadOptions: rpc.ReadOptions{Filter: "zz"}}, new(rpc.NodesReply)), fault.Invalid},
		"port out of range": {s.Call(ctx, rpc.CatalogRegister.Name, servertest.Register("high", 70000), new(rpc.Empty)), fault.Invalid},
		"no node":           {s.Call(ctx, rpc.CatalogRegister.Name, &rpc.RegisterRequest{}, new(rpc.Empty)), fault.Invalid},
	} {
		if !errors.Is(tt.err, tt.want) {
			t.Errorf("%s: %v, want the kind %q", name, tt.err, tt.want)
		}
	}
	health := func(change func(*rpc.ServiceRequest)) int {
		t.Helper()
		in := &rpc.ServiceRequest{Service: "WEB"}
		change(in)
		out, err := rpc.Call(ctx, s, rpc.HealthService, in)
		if err != nil {
			t.Fatal(err)
		}
		return len(out.Instances)
	}
	for name, tt := range map[string]struct {
		change func(*rpc.ServiceRequest)
		want   int
	}{
		"all":          {func(*rpc.ServiceRequest) {}, 1},
		"passing":      {func(r *rpc.ServiceRequest) { r.Passing = true }, 0}, // it is in warning
		"tag":          {func(r *rpc.ServiceRequest) { r.Tags = []string{"V1"} }, 1},
		"two tags":     {func(r *rpc.ServiceRequest) { r.Tags = []string{"v1", "v2"} }, 0},
		"meta":         {func(r *rpc.ServiceRequest) { r.NodeMeta = map[string]string{"os": "linux"} }, 1},
		"other meta":   {func(r *rpc.ServiceRequest) { r.NodeMeta = map[string]string{"os": "bsd"} }, 0},
		"filter":       {func(r *rpc.ServiceRequest) { r.Filter = "Checks.Status == warning" }, 1},
		"filtered out": {func(r *rpc.ServiceRequest) { r.Filter = "Checks.Status == passing" }, 0},
		"stale":        {func(r *rpc.ServiceRequest) { r.Consistency = rpc.Stale }, 1},
		"ingress":      {func(r *rpc.ServiceRequest) { r.Ingress = true }, 0},
	} {
		if got := health(tt.change); got != tt.want {
			t.Errorf("%s: %d instances, want %d", name, got, tt.want)
		}
	}
}

// TestWithoutLeader checks that operations that need a leader fail at once without one, so that
// the router can try another server, and that stale reads succeed.
func TestWithoutLeader(t *testing.T) {
	s, _ := servertest.Open(t, false, time.Hour)
	if _, err := rpc.Call(t.Context(), s, rpc.CatalogNodes, &rpc.NodesRequest{}); !errors.Is(err, fault.NoLeader) || err.Error() != "No cluster leader" {
		t.Errorf("read: %v", err)
	}
	if _, err := rpc.Call(t.Context(), s, rpc.CatalogRegister, servertest.Register("web", 80)); !errors.Is(err, fault.NoLeader) {
		t.Errorf("write: %v", err)
	}
	out, err := rpc.Call(t.Context(), s, rpc.CatalogNodes, &rpc.NodesRequest{ReadOptions: rpc.ReadOptions{Consistency: rpc.Stale}})
	if err != nil || out.KnownLeader || out.Index != 1 {
		t.Errorf("stale read: %+v, %v", out, err)
	}
}

// watchedContext records whether Done was called, which starts the timers of the router's contexts.
type watchedContext struct {
	context.Context
	watched atomic.Bool
}

func (c *watchedContext) Done() <-chan struct{} {
	c.watched.Store(true)
	return c.Context.Done()
}

// TestRefusedReadStartsNoTimer checks that a server that does not lead refuses a read without preparing to wait.
func TestRefusedReadStartsNoTimer(t *testing.T) {
	s, _ := servertest.Open(t, false, time.Hour)
	for _, opts := range []rpc.ReadOptions{{}, {Consistency: rpc.Consistent}, {MinIndex: 1}} {
		ctx := &watchedContext{Context: t.Context()}
		_, err := rpc.Call(ctx, s, rpc.CatalogNodes, &rpc.NodesRequest{ReadOptions: opts})
		if !errors.Is(err, fault.NoLeader) || ctx.watched.Load() {
			t.Errorf("read with %+v: error %v, Done called: %v; want NoLeader and no call of Done", opts, err, ctx.watched.Load())
		}
	}
}

// A server whose log awaits a repair runs without raft. Agents that gossip does not connect with it must still find it.
func TestIdentityWithoutRaft(t *testing.T) {
	cfg, log := store.DefaultConfig(), zaptest.NewLogger(t)
	cfg.NodeID = servertest.NodeID
	_, transport := raft.NewInmemTransport("")
	unopened, err := store.New(cfg, stubs.Store(cfg, store.Deps{Logger: log, Transport: transport}))
	if err != nil {
		t.Fatal(err)
	}
	s := server.New(backend.Config{Datacenter: "dc1"}, servertest.Deps(unopened, log))
	for id, want := range map[string]bool{servertest.NodeID: true, "another": false} {
		if out, err := rpc.Call(t.Context(), s, rpc.RaftStats, &rpc.RaftStatsRequest{ID: id}); err != nil || out.HasID != want {
			t.Errorf("asked for %s: %+v, %v", id, out, err)
		}
	}
	if _, err := rpc.Call(t.Context(), s, rpc.RaftStats, &rpc.RaftStatsRequest{}); !errors.Is(err, fault.NoLeader) {
		t.Errorf("asked for its log position: %v", err)
	}
}

// TestReconcile checks that members are registered once, and that the node metadata of their
// agents stay.
func TestReconcile(t *testing.T) {
	s, st := servertest.Open(t, true, 20*time.Second)
	ctx := t.Context()
	if _, err := rpc.Call(ctx, s, rpc.CatalogRegister, &rpc.RegisterRequest{Registration: catalog.Registration{Node: &catalog.Node{
		ID: "aaaaaaaa-1111-1111-1111-111111111111", Name: "me", Address: "10.0.0.1", Meta: map[string]string{"k": "v"},
	}}}); err != nil {
		t.Fatal(err)
	}
	r := stubs.Reconciler(&leader.Reconciler{Caller: s, Log: zaptest.NewLogger(t), Members: func() []leader.Member {
		return []leader.Member{{ID: "aaaaaaaa-1111-1111-1111-111111111111", Name: "me", Address: "10.0.0.1", Server: &leader.ServerInfo{Port: 8300}}}
	}})
	for round := range 2 {
		if err := r.Reconcile(ctx); err != nil {
			t.Fatal(err)
		}
		_, instances := st.State().ServiceInstances(nil, catalog.ServiceConsul, false)
		if len(instances) != 1 || instances[0].Status() != catalog.Passing || instances[0].Node.Meta["k"] != "v" || instances[0].Service.Port != 8300 {
			t.Fatalf("round %d: %+v", round, instances)
		}
		if round == 1 && st.Index() != instances[0].Service.ModifyIndex {
			t.Errorf("a second reconcile wrote: index %d, service at %d", st.Index(), instances[0].Service.ModifyIndex)
		}
	}
}
