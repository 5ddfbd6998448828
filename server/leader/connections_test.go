package leader_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/rpc"
	"consul.internal/server/leader"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"
)

// listingServer answers rpc.PoolConnected.
type listingServer struct {
	mu    sync.Mutex
	reply rpc.ConnectedReply
	err   error
	calls int
}

func (s *listingServer) Call(_ context.Context, _ string, _, out any) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.calls++
	*out.(*rpc.ConnectedReply) = s.reply
	return s.err
}

func (s *listingServer) set(err error, nodes ...string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.err, s.reply = err, rpc.ConnectedReply{Nodes: nodes}
}

// runConnections starts a leader with one follower. The catalog has every member as passing, but for one that is named "dead".
func runConnections(t *testing.T, members []leader.Member) (*leader.Connections, *listingServer, *observer.ObservedLogs) {
	w, follower := newWorld(), new(listingServer)
	for _, m := range members {
		w.checks[m.Name] = &catalog.Check{CheckID: catalog.SerfHealth, Status: catalog.Passing}
	}
	w.checks["dead"] = &catalog.Check{CheckID: catalog.SerfHealth, Status: catalog.Critical}
	core, logs := observer.New(zap.WarnLevel)
	c := &leader.Connections{
		Caller: w, Members: func() []leader.Member { return members }, Log: zap.New(core), CheckDeparture: func(string) {},
		Servers: func() map[string]rpc.Caller { return map[string]rpc.Caller{"l": new(listingServer), "f": follower} },
	}
	var wg sync.WaitGroup
	wg.Go(func() { c.Run(t.Context()) })
	t.Cleanup(func() {
		wg.Wait()
		if len(c.Disconnected()) > 0 {
			t.Error("a former leader names agents")
		}
	})
	return c, follower, logs
}

func TestConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		current, server := client("New", leader.Alive), client("server", leader.Alive)
		current.Pings, server.Server = true, &leader.ServerInfo{}
		c, follower, _ := runConnections(t, []leader.Member{
			client("old", leader.Alive), current, server, client("dead", leader.Alive), client("failed", leader.Failed),
		})
		unknown, late := fault.Newf(fault.NotFound, "no such operation"), fault.Newf(fault.Unavailable, "late")
		time.Sleep(time.Second) // between two rounds
		for _, step := range []struct {
			name            string
			err             error
			connected, want []string
			seconds         time.Duration
		}{
			{name: "a new leader", seconds: 15},
			{name: "sessions at a follower", connected: []string{"new", "old"}, seconds: 60},
			{name: "a short gap", seconds: 15},
			{name: "a long gap", seconds: 10, want: []string{"New", "old"}},
			{name: "a late reply", err: late, seconds: 5, want: []string{"New", "old"}},
			{name: "a server of release 0.3.0", err: unknown, seconds: 60},
			{name: "that server is upgraded", seconds: 15},
			{name: "one has returned", connected: []string{"new"}, seconds: 10, want: []string{"old"}},
		} {
			follower.set(step.err, step.connected...)
			time.Sleep(step.seconds * time.Second)
			var got []string
			for _, a := range c.Disconnected() {
				got = append(got, a.Node)
			}
			if !slices.Equal(got, step.want) {
				t.Errorf("%s: %q, want %q", step.name, got, step.want)
			}
		}
	})
}

// TestConnectionsOfThousands checks that many agents get more time, and cause no more calls or log lines than one.
func TestConnectionsOfThousands(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var members []leader.Member
		for i := range 5000 {
			members = append(members, client(fmt.Sprint("c", i), leader.Alive))
		}
		c, follower, logs := runConnections(t, members)
		time.Sleep(36 * time.Second)
		if n := len(c.Disconnected()); n > 0 {
			t.Errorf("%d agents are named while they may be on their way", n)
		}
		time.Sleep(25 * time.Second)
		follower.mu.Lock()
		defer follower.mu.Unlock()
		if n := len(c.Disconnected()); n != len(members) || follower.calls != 12 || logs.Len() != 1 {
			t.Errorf("%d agents are named after %d calls, in %d log lines", n, follower.calls, logs.Len())
		}
	})
}
