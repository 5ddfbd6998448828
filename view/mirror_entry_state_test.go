package view_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"consul.internal/model/changefeed"
	"consul.internal/view"
)

// versions is a model of a remote datacenter. Each write gives all instances of one service its index as their port.
type versions struct {
	origin *server
	index  uint64
	writes map[string][]uint64 // the indexes, by service
}

// write changes a service. The even ones need so many events that heartbeats overtake their updates.
func (x *versions) write(n int) {
	x.index++
	name := fmt.Sprint("s", n)
	var changes []changefeed.Change
	for i := range []int{400, 1}[n%2] {
		c := set("a", fmt.Sprint(name, "-", i), name, "")
		c.Instance.Service.Port, c.Instance.Service.ModifyIndex = int(x.index), x.index
		changes = append(changes, c)
	}
	x.writes[name] = append(x.writes[name], x.index)
	x.origin.apply(x.index, changes...)
}

// check looks a service up without waiting. The answer must have each write up to the index that it claims. It reports whether a
// heartbeat has raised that index above the last write.
func (x *versions) check(t *testing.T, who string, m *view.Mirror, name string) (confirmed bool) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	s, st, err := m.Service(ctx, "", name)
	if err != nil {
		return false
	}
	writes := x.writes[name]
	next, _ := slices.BinarySearch(writes, st.Index+1)
	if s == nil {
		t.Fatalf("the %s denies %s at index %d, which was written at %v", who, name, st.Index, writes)
	}
	for _, i := range s.Instances {
		if next > 0 && uint64(i.Service.Port) < writes[next-1] {
			t.Fatalf("the %s confirms version %d of %s at index %d, but it was written at %v", who, i.Service.Port, name, st.Index, writes)
		}
	}
	return next > 0 && st.Index > writes[next-1]
}

// TestHeartbeatConfirmsOnlyTheTruth takes the entries of a server and of its client agent through all their states. The path is slow,
// sessions end, secrets change, and subscriptions expire.
func TestHeartbeatConfirmsOnlyTheTruth(t *testing.T) {
	for run := range *modelRuns / 3 {
		seed := *modelSeed + uint64(run)
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			bubble(t, func(t *testing.T) { confirmationRun(t, seed) })
		})
	}
}

func confirmationRun(t *testing.T, seed uint64) {
	const names = 6
	r := rand.New(rand.NewPCG(seed, 1))
	x := &versions{origin: newServer(), writes: map[string][]uint64{}}
	for n := range names {
		x.write(n)
	}
	far := newNetwork(x.origin)
	var mu sync.Mutex
	delays := rand.New(rand.NewPCG(seed, 2))
	far.lag = time.Duration(r.IntN(700)) * time.Millisecond
	far.slow = func() time.Duration {
		mu.Lock()
		defer mu.Unlock()
		return time.Duration(delays.IntN(60)) * time.Millisecond
	}
	forgetful := func(c *view.MirrorConfig, _ *view.MirrorDeps) { c.Idle = 4 * time.Second }
	server := newMirror(t, far, remote, asServer(), forgetful)
	client := behind(t, server, forgetful, func(c *view.MirrorConfig, _ *view.MirrorDeps) { c.Relayed = true })
	confirmed, asked := 0, 0
	for step := range 6000 {
		switch n := r.IntN(1000); {
		case n < 1:
			far.drop()
		case n < 3:
			server.SetToken(view.Token{Secret: fmt.Sprint(step), Renewed: true})
		case n < 6:
			asked = r.IntN(names)
		case n < 16:
			x.write([]int{asked, r.IntN(names)}[r.IntN(2)])
		}
		time.Sleep(20 * time.Millisecond)
		name := fmt.Sprint("s", asked)
		x.check(t, "server", server, name)
		if x.check(t, "client agent", client, name) {
			confirmed++
		}
	}
	if confirmed == 0 {
		t.Error("no heartbeat has confirmed an answer of the client agent")
	}
}
