package pools

import (
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"

	"consul.internal/federation"
	"consul.internal/gossip"
	"consul.internal/rpc/keyed"
	"consul.internal/test/memnet"
)

type countingRouter struct {
	fakeRouter
	lists atomic.Int64
}

func (r *countingRouter) SetServers([]federation.Server) { r.lists.Add(1) }

// TestClientEventsRebuildNothing checks that client agents still open and close the server port, without a scan of the members.
func TestClientEventsRebuildNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := memnet.New(1)
		defer net.Close()
		open := func(i int, server bool, key gossip.KeyRole, router Router) *Pools {
			ip := fmt.Sprint("10.0.0.", i+1)
			c, d := config(fmt.Sprint("n", i), nodeID(i), ip, server), deps(t)
			c.WAN.Gossip.Bind, c.LAN.Identity.Key, c.LAN.RetryJoin = Config{}.WAN.Gossip.Bind, key, []string{"10.0.0.1"}
			d.Network, d.Keys = net.Host(ip), keyed.New("dc1", keyed.Policy{}, keyed.Deps{Logger: zap.NewNop()})
			p := New(c, d)
			p.Use(router, &fakeViews{})
			if err := p.Open(t.Context()); err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = p.Close() })
			time.Sleep(time.Minute)
			return p
		}
		var router countingRouter
		server := open(0, true, gossip.AsksForKey, &router)
		before := router.lists.Load()
		expect := func(when string, want ...string) {
			t.Helper()
			if got := server.OpenPort().Clients; !slices.Equal(got, want) || router.lists.Load() != before {
				t.Errorf("%s: got %q and %d new lists of servers, want %q and none", when, got, router.lists.Load()-before, want)
			}
		}
		third := open(3, false, gossip.NoKeyProof, new(fakeRouter))
		open(2, false, gossip.AsksForKey, new(fakeRouter))
		first := open(1, false, gossip.NoKeyProof, new(fakeRouter))
		expect("after the joins", "n1", "n3")
		_ = third.LAN().Leave(t.Context())
		_ = third.Close()
		time.Sleep(time.Minute)
		expect("after a leave", "n1")
		_ = first.Close()
		first = open(1, false, gossip.AsksForKey, new(fakeRouter))
		expect("after an upgrade")

		_ = first.Close()
		first = open(1, true, gossip.AsksForKey, new(fakeRouter))
		asServer := len(server.Servers())
		_ = first.Close()
		open(1, false, gossip.AsksForKey, new(fakeRouter))
		if asClient := server.Servers()[nodeID(1)].Status; asServer != 2 || asClient == gossip.StatusAlive {
			t.Errorf("a change of roles gives %d servers, and then a server that is %s", asServer, asClient)
		}
	})
}
