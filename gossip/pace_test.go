package gossip

import (
	"testing"
	"testing/synctest"
	"time"
)

func (p *pace) now() tempo {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.tempo
}

// TestPace checks that memberlist's rounds are rare while there is nothing for them to do, and
// that messages do not wait for a rare one.
func TestPace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		first := l.open(l.config(0))
		time.Sleep(time.Minute)
		if got := first.filter.pace.now(); got != alone {
			t.Errorf("tempo %d without other members", got)
		}
		pools := []*Pool{first, l.open(l.config(1)), l.open(l.config(2))}
		for _, p := range pools[1:] {
			if _, err := p.Join(t.Context(), []string{first.Advertised().String()}, true); err != nil {
				t.Fatal(err)
			}
		}
		everywhere := func(want tempo) func() bool {
			return func() bool {
				for _, p := range pools {
					if p.filter.pace.now() != want {
						return false
					}
				}
				return true
			}
		}
		l.await(time.Second, "frequent rounds", everywhere(full))
		l.await(2*busyTime, "rare rounds", everywhere(quiet))

		heard := collect(pools[2])
		if err := first.UserEvent("deploy", nil, false); err != nil {
			t.Fatal(err)
		}
		took := l.await(time.Second, "the event", func() bool {
			for _, e := range heard() {
				if e.Kind == User {
					return true
				}
			}
			return false
		})
		if took > 2*first.cfg.Timers.GossipInterval {
			t.Errorf("an event took %v in a quiet pool", took)
		}

		l.await(2*busyTime, "rare rounds after the event", everywhere(quiet))
		l.close(pools[1:]...)
		l.await(first.cfg.Timers.ProbeInterval*2, "frequent rounds after a missed probe", func() bool { return first.filter.pace.now() == full })
		l.await(time.Minute, "two failures", func() bool { return count(first, StatusFailed) == 2 })
		for _, p := range pools[1:] {
			if err := first.ForceLeave(p.cfg.Name, true); err != nil {
				t.Fatal(err)
			}
		}
		l.await(3*reconcileInterval, "no rounds", func() bool { return first.filter.pace.now() == alone })
		l.close(first)
	})
}

func TestClosedPoolHasNoTicker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		p := l.open(l.config(0))
		ticker := p.filter.pace.ticks.gossip
		if err := p.Close(); err != nil {
			t.Fatal(err)
		}
		p.filter.pace.start() // as a late message does
		select {
		case <-ticker.C:
			t.Error("the gossip ticker runs after Close")
		case <-time.After(time.Minute):
		}
	})
}
