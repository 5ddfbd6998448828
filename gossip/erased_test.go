package gossip

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// everywhereIs returns a condition: each pool lists the member with this status.
func everywhereIs(pools []*Pool, name string, want Status) func() bool {
	return func() bool { return !slices.ContainsFunc(pools, func(p *Pool) bool { return status(p, name) != want }) }
}

// TestRunningMemberIsNotPruned checks that no member erases it, since one of release 0.3.0 would not restore it.
func TestRunningMemberIsNotPruned(t *testing.T) {
	for _, name := range []string{"n0", "n1"} {
		synctest.Test(t, func(t *testing.T) {
			l := newLab(t)
			pools := l.cluster(4)
			defer l.close(pools...)
			time.Sleep(10 * time.Second)
			if err := pools[0].ForceLeave(name, true); err != nil {
				t.Fatal(err)
			}
			time.Sleep(20 * time.Second)
			for _, p := range pools {
				if l.logged(p, "EventMemberReap") || status(p, name) != StatusAlive {
					t.Errorf("%s has erased %s, or lists it as %v", p.cfg.Name, name, status(p, name))
				}
			}
		})
	}
}

// TestErasedMemberReturns gives the order as release 0.3.0 does.
func TestErasedMemberReturns(t *testing.T) {
	for name, c := range map[string]struct {
		dropPackets bool
		within      time.Duration
	}{"it answers": {false, 2 * time.Second}, "only streams reach it": {true, 3 * time.Minute}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newLab(t)
				pools := l.cluster(4)
				defer l.close(pools...)
				events := collect(pools[0])
				time.Sleep(10 * time.Second)
				if err := pools[0].serf.RemoveFailedNodePrune("n1"); err != nil {
					t.Fatal(err)
				}
				time.Sleep(time.Second)
				l.dropPackets.Store(c.dropPackets)
				l.await(10*time.Second, "n1 is erased", func() bool { return l.logged(pools[0], "EventMemberReap") })
				time.Sleep(c.within)
				for _, p := range pools {
					if status(p, "n1") != StatusAlive || (p != pools[1] && !p.filter.living("n1")) {
						t.Fatalf("%s lists n1 as %v", p.cfg.Name, status(p, "n1"))
					}
				}
				if got := slices.ContainsFunc(events(), func(e Event) bool { return e.Kind == Reaped }); got != c.dropPackets {
					t.Errorf("the member was announced as reaped: %v", got)
				}
				l.dropPackets.Store(false)
				time.Sleep(time.Minute)
				if err := pools[1].Leave(t.Context()); err != nil {
					t.Fatal(err)
				}
				l.await(10*time.Second, "n1 has left", everywhereIs(pools, "n1", StatusLeft))
			})
		})
	}
}

// TestPruneOfStoppingMember prunes a member that stops just before or after the order, so that it is still listed as alive.
func TestPruneOfStoppingMember(t *testing.T) {
	for name, c := range map[string]struct{ stopsFirst, oldRelease bool }{
		"before": {true, false}, "after": {false, false}, "before an order of release 0.3.0": {true, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newLab(t)
				pools := l.cluster(4)
				defer l.close(pools...)
				events := collect(pools[0])
				time.Sleep(10 * time.Second)
				if c.stopsFirst {
					l.close(pools[3])
				}
				prune := func(name string) error { return pools[0].ForceLeave(name, true) }
				if c.oldRelease {
					prune = pools[0].serf.RemoveFailedNodePrune
				}
				if err := prune("n3"); err != nil {
					t.Fatal(err)
				}
				time.Sleep(time.Second)
				l.close(pools[3])
				for _, wait := range []time.Duration{12 * time.Second, 3 * time.Minute} {
					time.Sleep(wait)
					for _, p := range pools[:3] {
						if m, listed := p.Member("n3"); listed && (p == pools[0] || m.Status == StatusAlive) { // gossip may miss a member
							t.Fatalf("after %v, %s lists n3 as %v", wait, p.cfg.Name, m.Status)
						}
					}
					if k := last(events(), "n3"); k != Reaped {
						t.Fatalf("after %v, the last event is %v", wait, k)
					}
				}
			})
		})
	}
}

// TestRestartAfterPrune starts a member again before serf, which waits for some seconds, has erased it.
func TestRestartAfterPrune(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		pools := l.cluster(3)
		time.Sleep(10 * time.Second)
		l.close(pools[2])
		if err := pools[0].ForceLeave("n2", true); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		pools[2] = l.open(l.config(2))
		defer l.close(pools...)
		if _, err := pools[2].Join(t.Context(), []string{pools[0].Advertised().String()}, true); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Second)
		l.await(time.Second, "n2 is alive", everywhereIs(pools, "n2", StatusAlive))
	})
}
