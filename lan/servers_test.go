package lan

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/gossip"
	"consul.internal/test/harness"
	"go.uber.org/zap"
)

// TestServerLostByGossip checks that a client agent uses a server that gossip has lost for as long as the server answers at
// its server port, also after the agent's restart, but not after the agent has left.
func TestServerLostByGossip(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, dir := newLab(t), t.TempDir()
		defer l.net.Close()
		var answers atomic.Bool
		answers.Store(true)
		// start returns a list that keeps its contacts until stop is called.
		start := func(p *Pool) (list *ServerList, stop func()) {
			p.cfg.DataDir = dir
			list = NewServerList(p, withStubs(ServerListDeps{
				Logger: zap.NewNop(), Answers: func(context.Context, Server, bool) bool { return answers.Load() },
			}))
			ctx, cancel := context.WithCancel(t.Context())
			var wg sync.WaitGroup
			wg.Go(func() { list.KeepContacts(ctx, func() { list.Refresh() }) })
			return list, func() { cancel(); wg.Wait(); closeAll(t, p) }
		}
		expect := func(when string, list *ServerList, want int) {
			t.Helper()
			list.Refresh()
			time.Sleep(joinWait + 2*contactPause)
			if usable, _ := list.Refresh(); len(usable) != want {
				t.Errorf("%s: %d usable servers, want %d", when, len(usable), want)
			}
		}
		server, client := l.open(l.config(1, true)), l.open(l.config(2, false, "10.0.0.1"))
		defer closeAll(t, server)
		l.await(10*time.Second, "the join", allAlive(2, server, client))
		list, stop := start(client)
		expect("with gossip", list, 1)
		l.net.Cut("10.0.0.1", "10.0.0.2")
		l.await(time.Minute, "the failure", allAlive(1, client))
		expect("without gossip", list, 1)
		answers.Store(false)
		expect("while the server is silent", list, 0)
		stop()

		answers.Store(true)
		list, stop = start(l.open(l.config(2, false)))
		expect("after a restart", list, 1)
		if err := list.Forget(); err != nil {
			t.Error(err)
		}
		stop()
		list, stop = start(l.open(l.config(2, false)))
		expect("after a leave", list, 0)
		stop()
	})
}

// TestFirstProbesAreQuick checks that one failed probe does not cost a client agent a server for ten seconds, and that later
// probes are rare while gossip reaches another server.
func TestFirstProbesAreQuick(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		defer l.net.Close()
		first, second := l.open(l.config(1, true)), l.open(l.config(2, true, "10.0.0.1"))
		client := l.open(l.config(3, false, "10.0.0.1"))
		defer closeAll(t, first, second, client)
		l.await(10*time.Second, "the join", allAlive(3, client))
		l.net.Isolate("10.0.0.2")
		l.await(time.Minute, "the failure", allAlive(2, client))
		list := NewServerList(client, withStubs(ServerListDeps{Logger: zap.NewNop()}))
		list.Refresh()
		for round := range contactSlower {
			if due, _ := list.dueContacts(); (len(due) == 1) != (round < quickProbes) {
				t.Errorf("%d probes are due in round %d", len(due), round)
			}
			time.Sleep(contactPause)
		}
	})
}

// TestServerRefutesLeave checks that a client agent uses a server again that it has listed as leaving. The pool sends no event for that.
func TestServerRefutesLeave(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		defer l.net.Close()
		server, client := l.open(l.config(1, true)), l.open(l.config(2, false, "10.0.0.1"))
		defer closeAll(t, server, client)
		l.await(10*time.Second, "the join", allAlive(2, server, client))
		list := NewServerList(client, withStubs(ServerListDeps{Logger: zap.NewNop()}))
		client.Go(func(ctx context.Context) { list.KeepContacts(ctx, func() { list.Refresh() }) })
		client.Go(func(context.Context) { _ = client.ForceLeave("n1", false) }) // the status below shows its effect
		synctest.Wait()
		list.Refresh()
		if got := list.All()[uuid(1)].Status; got != gossip.StatusLeaving {
			t.Fatalf("the server is %s", got)
		}
		l.await(5*time.Second, "the server is used again", func() bool { return list.All()[uuid(1)].Status == gossip.StatusAlive })
	})
}

// withStubs fills the dependencies that a test has left out.
func withStubs(d ServerListDeps) ServerListDeps {
	return *harness.Fill(&d, &ServerListDeps{
		Logger:      zap.NewNop(),
		AddressLost: func() bool { return false },
	})
}
