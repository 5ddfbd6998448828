package leader_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"

	"consul.internal/gossip"
	"consul.internal/lan"
	"consul.internal/model/catalog"
	"consul.internal/rpc"
	"consul.internal/server/leader"
)

// TestQuestionsAreLimited cuts off 2,000 agents, of which half run release 0.8.0. That release logs each message that it does not know.
func TestQuestionsAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		var pool []lan.Member
		for i := range 2000 {
			var m lan.Member
			m.Name, m.ID, m.Status = fmt.Sprint("c", i), fmt.Sprint("id", i), gossip.StatusAlive
			m.Tags = map[string]string{"build": []string{"1.21.0+0.8.0:abc", "1.21.0+0.9.0:abc"}[i%2]}
			pool = append(pool, m)
			w.nodes[m.Name] = &catalog.Node{Name: m.Name, ID: m.ID}
			w.checks[m.Name] = &catalog.Check{CheckID: catalog.SerfHealth, Status: catalog.Passing}
		}
		var questions atomic.Int64
		var asked sync.Map
		c := &leader.Connections{
			Caller: w, Members: func() []leader.Member { return leader.MembersOf(pool) }, Log: zap.NewNop(), CheckDeparture: func(string) {},
			Servers: func() map[string]rpc.Caller { return map[string]rpc.Caller{"l": new(listingServer)} },
			AskHealth: func(_ context.Context, m leader.Member, services []catalog.ServiceHash) []catalog.LocalHealth {
				questions.Add(1)
				asked.Store(m.Name, true)
				return make([]catalog.LocalHealth, len(services))
			},
		}
		var wg sync.WaitGroup
		wg.Go(func() { c.Run(t.Context()) })
		t.Cleanup(wg.Wait)
		for second := range 45 {
			time.Sleep(time.Second)
			if n := questions.Swap(0); n > 201 {
				t.Errorf("%d questions in second %d, want about 200 at most", n, second)
			}
		}
		for i, m := range pool {
			if _, got := asked.Load(m.Name); got != (i%2 == 1) {
				t.Fatalf("%s of release %s was asked: %t", m.Name, m.Tags["build"], got)
			}
		}
	})
}
