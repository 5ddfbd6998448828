//go:build linux

package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"consul.internal/test/harness"
)

// TestPowerCuts checks that a cluster survives many power cuts of all servers at once,
// some of them soon after its very first start. Each server starts again without help,
// and no acknowledged write is lost.
func TestPowerCuts(t *testing.T) {
	l := newLab(t, shape{servers: 3, diskMB: 256, expectAll: true})
	var back []time.Duration
	acked, early := 0, 0
	run := func(first bool) {
		for _, s := range l.servers {
			s.start()
		}
		if !first {
			l.awaitFormed()
		}
		w := l.write(2, 0, l.servers...)
		if first {
			pause(l.ctx, 100*time.Millisecond+l.jitter(5*time.Second))
			early++
		} else {
			pause(l.ctx, 500*time.Millisecond+l.jitter(2*time.Second))
		}
		l.powerCut()
		w.stop()
		w.done.Wait()
		begin := time.Now()
		for _, s := range l.servers {
			s.start()
		}
		if _, err := await(l.ctx, longWait, func(ctx context.Context) error {
			return l.servers[0].put(ctx, "/v1/catalog/register", entry("back", fmt.Sprint(time.Now())))
		}); err != nil {
			t.Fatalf("after a power cut (first start: %v): %v", first, err)
		}
		back = append(back, time.Since(begin))
		l.settle()
		for _, n := range w.acked {
			acked += n
		}
		w.end()
		l.sameState()
		if err := l.oneCluster(); err != nil {
			t.Error(err)
		}
		for _, s := range l.servers {
			s.kill()
		}
	}
	for i := range rounds(3, 20) {
		fresh := i%3 != 2 // every third round keeps the data of the round before
		if fresh {
			for _, s := range l.servers {
				if err := s.wipe(); err != nil {
					t.Fatal(err)
				}
			}
		}
		run(fresh)
	}
	judge(t, "power cut of all servers, first write after the start", back, 5*time.Second, 0)
	figures(t, t.Name(), nil, "cuts=%d after-first-start=%d acknowledged=%d", len(back), early, acked)
}

// TestPowerCutsOfClient cuts a client agent's power right after it has acknowledged registrations, some of them repeated, and a
// deregistration.
func TestPowerCutsOfClient(t *testing.T) {
	l := newLab(t, shape{servers: 1})
	c := l.add("c1", false, 64)
	c.args = append(c.args, "-retry-join=s1")
	l.servers[0].start()
	type check struct{ TTL string }
	type service struct {
		Name  string
		Check check
	}
	want := map[string]bool{}
	for round := range rounds(3, 20) {
		c.start()
		l.awaitFormed()
		var services, checks map[string]struct{}
		harness.Must(t, errors.Join(c.get(l.ctx, "/v1/agent/services", &services), c.get(l.ctx, "/v1/agent/checks", &checks)))
		if !slices.Equal(sortedKeys(services), sortedKeys(want)) || len(checks) != len(want) {
			t.Fatalf("after %d power cuts, the agent has %v with the checks %v, want %v", round, sortedKeys(services), sortedKeys(checks), sortedKeys(want))
		}
		for i := range 10 {
			name := fmt.Sprint("s", round*4+i/2)
			want[name] = true
			if i == 5 {
				delete(want, name)
				harness.Must(t, c.put(l.ctx, "/v1/agent/service/deregister/"+name, nil))
			} else {
				harness.Must(t, c.put(l.ctx, "/v1/agent/service/register", service{name, check{"1h"}}))
			}
		}
		c.expectExit()
		harness.Must(t, l.rig.PowerCut(c.host))
	}
}

func (l *lab) powerCut() {
	l.t.Helper()
	for _, s := range l.servers {
		s.expectExit()
	}
	var err error
	switch len(l.servers) {
	case 3:
		err = l.rig.PowerCut(l.servers[0].host, l.servers[1].host, l.servers[2].host)
	default:
		err = errors.New("powerCut needs three servers")
	}
	if err != nil {
		l.t.Fatal(err)
	}
}

// TestNewAddresses checks that the cluster recovers when all servers return with new
// addresses. The host names in retry_join resolve to them.
func TestNewAddresses(t *testing.T) {
	l := newLab(t, shape{servers: 3, clients: 1, expectAll: true})
	for _, a := range l.agents() {
		a.start()
	}
	l.awaitFormed()
	l.backends()
	c := l.clients[0]
	var elected, client []time.Duration
	for round := range rounds(2, 10) {
		for _, s := range l.servers {
			s.kill()
		}
		for i, s := range l.servers {
			if err := s.host.Readdress(fmt.Sprintf("10.3.%d.%d", round, i+1)); err != nil {
				t.Fatal(err)
			}
		}
		order := slices.Clone(l.servers)
		l.rand.Shuffle(len(order), func(i, j int) { order[i], order[j] = order[j], order[i] })
		begin := time.Now()
		for _, s := range order {
			s.start()
		}
		if _, err := await(l.ctx, longWait, func(ctx context.Context) error {
			return l.servers[0].put(ctx, "/v1/catalog/register", entry("moved", fmt.Sprint(round)))
		}); err != nil {
			t.Fatalf("writes at a server: %v", err)
		}
		elected = append(elected, time.Since(begin))
		if _, err := await(l.ctx, longWait, func(ctx context.Context) error {
			return c.put(ctx, "/v1/catalog/register", entry("moved", fmt.Sprint(round)))
		}); err != nil {
			t.Fatalf("writes at the client: %v", err)
		}
		client = append(client, time.Since(begin))
		l.settle()
		if err := l.oneCluster(); err != nil {
			t.Error(err)
		}
	}
	judge(t, "all servers with new addresses, first write at a server", elected, formLimit, formLimit)
	judge(t, "all servers with new addresses, first write at the client", client, 2*formLimit, 0)
}
