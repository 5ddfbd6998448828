package federation

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/zap"

	"consul.internal/rpc"
	"consul.internal/rpc/push"
	"consul.internal/view"
)

// refuser is the server's side of a session that refuses the subscriber's token once.
type refuser struct {
	view.Subscriber
	refused atomic.Bool
}

func (r *refuser) Next(bool) (view.Event, bool, time.Time, error) {
	return view.Event{End: view.EndDenied, Refused: view.RefusedOther}, !r.refused.Swap(true), time.Time{}, nil
}
func (*refuser) Done() <-chan struct{} { return nil }
func (*refuser) Refused() error        { return nil }
func (*refuser) Close() error          { return nil }

// routerThatGetsToken returns a router whose DNS token changes while it dials, and a target behind the hub dc3.
func routerThatGetsToken(t *testing.T) *Router {
	t.Helper()
	server, err := push.NewServer(push.Deps{
		Subscribe: func(context.Context, push.Request, func()) (view.Subscriber, error) { return new(refuser), nil },
		LeaderAge: func() time.Duration { return 0 },
		Lost:      func(string) {},
		Logger:    zap.NewNop(),
	})
	if err != nil {
		t.Fatal(err)
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	if err := server.Open(t.Context(), l); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = server.Close() }) // it has no state to lose
	var changed atomic.Bool
	r, err := New(Config{Datacenter: "dc1"}, Deps{
		Token: func() string { return map[bool]string{false: "old", true: "new"}[changed.Load()] },
		DialNames: func(ctx context.Context, _ Server) (net.Conn, error) {
			changed.Store(true)
			return new(net.Dialer).DialContext(ctx, "tcp", l.Addr().String())
		},
		Logger: zap.NewNop(),
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { r.Close() })
	r.SetServers([]Server{{ID: "target", Datacenter: "dc2", Indirect: true}, {ID: "hub", Datacenter: "dc3"}})
	return r
}

func firstEvent(t *testing.T, r *Router, w route) (view.Event, error) {
	t.Helper()
	s, err := r.openSession(rpc.ToDatacenter(t.Context(), "dc2"), w)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	return s.Recv()
}

func TestForwardedSessionEndsIfTheTokenChangesWhileItOpens(t *testing.T) {
	r := routerThatGetsToken(t)
	set := r.serversOf("dc2")
	if e, err := firstEvent(t, r, route{server: set.indirect()[0], set: set}); err == nil {
		t.Errorf("the session goes on with %+v, although the hub may share the names with the new token", e)
	}
}

func TestRefusalOfTheFormerTokenAllowsNoForwarding(t *testing.T) {
	r := routerThatGetsToken(t)
	relays, _ := r.relayRoutes("dc2")
	if e, err := firstEvent(t, r, relays[0]); err != nil || e.Refused != view.RefusedNarrow {
		t.Fatalf("the first event is %+v, %v; want the relay's refusal", e, err)
	}
	if r.mayForwardNames("dc2") {
		t.Error("the router would use a forwarded connection, although no relay has refused its new token")
	}
}
