package federation_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/federation"
	"consul.internal/internal/fault"
	"consul.internal/rpc"
	"consul.internal/test/memnet"
	"consul.internal/test/stubs"
	"go.uber.org/zap/zaptest"
)

// remote and change there: the same operations for another datacenter.
type (
	farQuery struct {
		rpc.ReadOptions
	}
	farChange struct{ rpc.Target }
)

var (
	farGet = rpc.Method[farQuery, answer]{Name: "Test.FarGet", Idempotent: true}
	farAdd = rpc.Method[farChange, answer]{Name: "Test.FarAdd"} // not idempotent
)

// farServer performs the operations for other datacenters.
type farServer struct{ *server }

func (s farServer) Call(ctx context.Context, method string, in, out any) error {
	switch in := in.(type) {
	case *farQuery:
		return s.server.Call(ctx, method, &query{ReadOptions: in.ReadOptions}, out)
	case *farChange:
		return s.server.Call(ctx, method, &change{}, out)
	}
	return s.server.Call(ctx, method, in, out)
}

func farContract() rpc.Contract {
	c := contract()
	c.Add(farGet.Operation())
	c.Add(farAdd.Operation())
	return c
}

// datacenters has several datacenters with three servers each, the first of which leads, and
// a client in the first datacenter.
type datacenters struct {
	*cluster
	dcs []string
	all []federation.Server
}

func newFederation(t *testing.T, dcs ...string) *datacenters {
	t.Helper()
	e := newUnjoined(t, dcs...)
	e.join()
	return e
}

// newUnjoined returns datacenters whose servers do not know each other yet.
func newUnjoined(t *testing.T, dcs ...string) *datacenters {
	t.Helper()
	e := &datacenters{cluster: &cluster{net: memnet.New(1), log: zaptest.NewLogger(t)}, dcs: dcs}
	byDC := map[string][]federation.Server{}
	for d, dc := range dcs {
		for i := range 3 {
			ip := fmt.Sprintf("10.%d.0.%d", d+1, i+1)
			s := &server{id: fmt.Sprintf("%s-%d", dc, i), host: e.net.Host(ip)}
			s.follow(dc + "-0")
			s.router = e.routerIn(t, dc, s.id, s.host, farServer{s})
			e.openIn(t, s)
			e.servers = append(e.servers, s)
			byDC[dc] = append(byDC[dc], federation.Server{
				ID: s.id, Name: s.id, Addr: ip + ":8300", Datacenter: dc, RTT: time.Duration(10+20*i) * time.Millisecond,
			})
		}
	}
	e.client = e.routerIn(t, dcs[0], "client", e.net.Host("10.1.1.1"), nil)
	e.client.SetServers(byDC[dcs[0]])
	for _, list := range byDC {
		e.all = append(e.all, list...)
	}
	return e
}

// join gives each server the list of all, and waits until its first probes have ended or hang.
func (e *datacenters) join() {
	for _, s := range e.servers {
		s.router.SetServers(e.all)
	}
	synctest.Wait()
}

func (e *datacenters) routerIn(t *testing.T, dc, id string, host *memnet.Host, local federation.Local) *federation.Router {
	t.Helper()
	r, err := federation.New(federation.Config{Datacenter: dc, NodeID: id, HoldTimeout: hold}, stubs.Router(federation.Deps{
		Local: local, Contract: farContract(), Logger: e.log,
		Dial: func(ctx context.Context, s federation.Server) (net.Conn, error) { return host.Dial(ctx, s.Addr) },
	}))
	if err != nil {
		t.Fatal(err)
	}
	if err := r.Open(t.Context()); err != nil {
		t.Fatal(err)
	}
	return r
}

func (e *datacenters) of(dc string) []*server {
	for i, d := range e.dcs {
		if d == dc {
			return e.servers[3*i : 3*i+3]
		}
	}
	return nil
}

// cut disconnects two datacenters.
func (e *datacenters) cut(a, b string) {
	for _, x := range e.of(a) {
		for _, y := range e.of(b) {
			e.net.Cut(x.host.Addr().String(), y.host.Addr().String())
			e.net.Cut(y.host.Addr().String(), x.host.Addr().String())
		}
	}
}

func getIn(ctx context.Context, c rpc.Caller, dc string, how rpc.Consistency) (*answer, error) {
	return rpc.Call(ctx, c, farGet, &farQuery{rpc.ReadOptions{Target: rpc.Target{Datacenter: dc}, Consistency: how}})
}

// TestRemote checks that a call for another datacenter reaches its leader from any
// agent.
func TestRemote(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newFederation(t, "dc1", "dc2")
		defer e.close(t)
		for name, from := range map[string]rpc.Caller{"client": e.client, "server": e.of("dc1")[1].router} {
			if out, err := getIn(t.Context(), from, "dc2", rpc.Default); err != nil || out.By != "dc2-0" {
				t.Errorf("read in dc2 from the %s = %+v, %v; want a reply by dc2-0", name, out, err)
			}
			if out, err := rpc.Call(t.Context(), from, farAdd, &farChange{rpc.Target{Datacenter: "dc2"}}); err != nil || out.By != "dc2-0" {
				t.Errorf("write in dc2 from the %s = %+v, %v; want a reply by dc2-0", name, out, err)
			}
			if out, err := getIn(t.Context(), from, "dc2", rpc.Stale); err != nil || out.By != "dc2-0" {
				t.Errorf("%s asks the nearest: %+v, %v", name, out, err)
			}
			start := time.Now()
			if _, err := getIn(t.Context(), from, "dc9", rpc.Default); !errors.Is(err, fault.NoRoute) ||
				err.Error() != "No path to datacenter" || time.Since(start) > 0 {
				t.Errorf("%s: %v after %v", name, err, time.Since(start))
			}
		}
		if n := e.of("dc2")[0].done.Load(); n != 2 {
			t.Errorf("%d changes of 2", n)
		}
	})
}

// A client agent keeps its server while another datacenter is down, and leaves one that alone cannot reach it.
func TestRemoteOutageKeepsOwnServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newFederation(t, "dc1", "dc2", "dc3")
		defer e.close(t)
		own := func() string {
			out, err := getIn(t.Context(), e.client, "", rpc.Stale)
			if err != nil {
				t.Fatal(err)
			}
			return out.By
		}
		first := own()
		e.cut("dc1", "dc3")
		e.cut("dc2", "dc3")
		failed := make(chan error, 1)
		go func() {
			_, err := getIn(t.Context(), e.client, "dc3", rpc.Stale)
			failed <- err
		}()
		for ; len(failed) == 0; <-time.After(50 * time.Millisecond) {
			if now := own(); now != first {
				t.Fatalf("the client has moved from %s to %s", first, now)
			}
		}
		if <-failed == nil {
			t.Fatal("dc3 has answered")
		}
		alone := e.servers[slices.IndexFunc(e.servers, func(s *server) bool { return s.id == first })]
		for _, s := range e.servers {
			e.net.Cut(alone.host.Addr().String(), s.host.Addr().String())
		}
		_, err := getIn(t.Context(), e.client, "dc2", rpc.Stale)
		<-time.After(100 * time.Millisecond) // the client first lets the other server resolve its token
		if err != nil || own() == first {
			t.Errorf("with %s cut off, the client uses %s and gets %v", first, own(), err)
		}
	})
}

// The servers that a client agent has passed over may be ahead of its own in the list. Their errors must not bring them back.
func TestRemoteOutageKeepsPassedOverServers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newFederation(t, "dc1", "dc2", "dc3")
		defer e.close(t)
		own := e.client.UseLastServer()
		e.cut("dc1", "dc3")
		e.cut("dc2", "dc3")
		if _, err := getIn(t.Context(), e.client, "dc3", rpc.Stale); err == nil {
			t.Fatal("dc3 has answered")
		}
		if out, err := getIn(t.Context(), e.client, "", rpc.Stale); err != nil || out.By != own {
			t.Errorf("got %+v and %v, want an answer of %s", out, err, own)
		}
	})
}

// TestRemoteSilent checks that a frozen or disconnected server delays one call for a
// limited time, and is then skipped until it replies again.
func TestRemoteSilent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newFederation(t, "dc1", "dc2")
		defer e.close(t)
		from := e.of("dc1")[0].router
		if _, err := getIn(t.Context(), from, "dc2", rpc.Stale); err != nil {
			t.Fatal(err)
		}
		near := e.of("dc2")[0]
		near.frozen.Store(true)
		start := time.Now()
		if out, err := getIn(t.Context(), from, "dc2", rpc.Stale); err != nil || out.By == near.id || time.Since(start) > 1100*time.Millisecond {
			t.Errorf("%+v, %v after %v", out, err, time.Since(start))
		}
		near.frozen.Store(false)
		e.net.Isolate(near.host.Addr().String())
		time.Sleep(3 * time.Second) // a probe ends its priority if the last call has not
		for range 20 {
			start := time.Now()
			if out, err := getIn(t.Context(), from, "dc2", rpc.Stale); err != nil ||
				(out.By == near.id && time.Since(start) > 0) || time.Since(start) > 1100*time.Millisecond {
				t.Fatalf("%+v, %v after %v", out, err, time.Since(start))
			}
			time.Sleep(100 * time.Millisecond)
		}
		start = time.Now()
		for range 100 {
			if _, err := getIn(t.Context(), from, "dc2", rpc.Stale); err != nil {
				t.Fatal(err)
			}
		}
		if took := time.Since(start); took > 0 {
			t.Errorf("a silent server still costs %v", took)
		}
		e.net.HealAll()
		time.Sleep(5 * time.Second)
		if out, err := getIn(t.Context(), from, "dc2", rpc.Stale); err != nil || out.By != near.id {
			t.Errorf("the nearest is back: %+v, %v", out, err)
		}
	})
}

// TestRemoteGone checks that calls to an unreachable datacenter fail within a limit.
func TestRemoteGone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newFederation(t, "dc1", "dc2")
		defer e.close(t)
		e.cut("dc1", "dc2")
		for name, from := range map[string]rpc.Caller{"client": e.client, "server": e.of("dc1")[0].router} {
			start := time.Now()
			_, err := getIn(t.Context(), from, "dc2", rpc.Default)
			const limit = hold + 600*time.Millisecond // a relay prolongs the last attempt to shortestTry
			if took := time.Since(start); !errors.Is(err, fault.NoRoute) || took > limit {
				t.Errorf("%s: %v after %v", name, err, took)
			}
		}
		if out, err := getIn(t.Context(), e.client, "dc1", rpc.Default); err != nil || out.By != "dc1-0" {
			t.Errorf("the own datacenter: %+v, %v", out, err)
		}
	})
}

func TestRemoteWithoutQuorum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newFederation(t, "dc1", "dc2")
		defer e.close(t)
		e.of("dc2")[0].host.Down()
		e.of("dc2")[1].follow("")
		e.of("dc2")[2].host.Down()
		const want = "No cluster leader in datacenter dc2"
		for name, from := range map[string]rpc.Caller{"client": e.client, "server": e.of("dc1")[0].router} {
			if _, err := getIn(t.Context(), from, "dc2", rpc.Default); fault.Of(err) != fault.NoLeader || err.Error() != want {
				t.Errorf("read in dc2 from the %s = %v, want %q", name, err, want)
			}
		}
	})
}

// TestSpokes checks that datacenters which reach only a third one reach each other
// through it, also when one of its servers dies.
func TestSpokes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newUnjoined(t, "dc1", "dc2", "hub")
		defer e.close(t)
		e.cut("dc1", "dc2")
		e.join()
		time.Sleep(5 * time.Second) // until the servers have probed each other
		ask := func(what string) {
			t.Helper()
			for name, from := range map[string]rpc.Caller{"client": e.client, "server": e.of("dc1")[1].router} {
				start := time.Now()
				out, err := getIn(t.Context(), from, "dc2", rpc.Default)
				if err != nil || out.By != "dc2-0" || time.Since(start) > 2500*time.Millisecond {
					t.Errorf("%s, %s: %+v, %v after %v", what, name, out, err, time.Since(start))
				}
			}
		}
		ask("cut")
		start := time.Now()
		ask("known")
		if took := time.Since(start); took > 0 {
			t.Errorf("what cannot be reached still costs %v", took)
		}
		e.of("hub")[0].host.Down()
		ask("a hub is down")
		if out, err := rpc.Call(t.Context(), e.client, farAdd, &farChange{rpc.Target{Datacenter: "dc2"}}); err != nil || out.By != "dc2-0" {
			t.Errorf("a change: %+v, %v", out, err)
		}
	})
}
