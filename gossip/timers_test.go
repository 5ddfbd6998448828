package gossip

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/test/harness"
	"consul.internal/test/memnet"
)

// deaths returns the number of failures that the members have reported.
func deaths(pools []*Pool, collected []func() []Event) (n int) {
	for i := range pools {
		for _, e := range collected[i]() {
			if e.Kind == Failed {
				n++
			}
		}
	}
	return n
}

// kill disconnects a member. It returns when the first and the last of the others reported the
// failure.
func kill(l *lab, pools []*Pool, victim int) (first, all time.Duration) {
	l.t.Helper()
	name := pools[victim].cfg.Name
	l.net.Host(pools[victim].cfg.Bind.Addr().String()).Down()
	began := time.Now()
	for {
		knowing := 0
		for i, p := range pools {
			if i != victim && status(p, name) == StatusFailed {
				knowing++
			}
		}
		if knowing > 0 && first == 0 {
			first = time.Since(began)
		}
		if knowing == len(pools)-1 {
			return first, time.Since(began)
		}
		if time.Since(began) > time.Minute {
			l.t.Fatalf("only %d of %d members reported the failure of %s", knowing, len(pools)-1, name)
		}
		time.Sleep(10 * time.Millisecond)
	}
}

// TestTimers is a short version of TestSweep with the default settings. It checks how soon a failure
// is known, and how often packet loss causes a false one. A real failure under the same loss shows
// that the test detects them. memberlist's random numbers have no seed, so one false failure, seen by
// four members, is allowed. The leader must never find a living member unresponsive.
func TestTimers(t *testing.T) {
	harness.Heavy(t)
	var found, first, all []time.Duration
	for round := range 20 {
		synctest.Test(t, func(t *testing.T) {
			s, f, a := death(t, uint64(round), 0)
			found, first, all = append(found, s), append(first, f), append(all, a)
		})
	}
	for _, times := range [][]time.Duration{found, first, all} {
		slices.Sort(times)
	}
	t.Logf("5 members, one killed, 20 rounds: unresponsive to the leader after median %v worst %v; "+
		"first reported after median %v worst %v; by all after median %v worst %v",
		found[10], found[19], first[10], first[19], all[10], all[19])
	if found[10] > 2*time.Second || found[0] < time.Second || first[10] > 3*time.Second || all[10] > 3*time.Second {
		t.Error("a failure is detected too late, or impossibly early")
	}
	for seed := range 2 {
		synctest.Test(t, func(t *testing.T) {
			silent, dead := loss(t, uint64(100+seed), 5*time.Minute)
			t.Logf("5 members at 30%% loss for 5 minutes: %d false failures; %d members were unresponsive to the leader", dead, silent)
			if dead > 4 || silent > 0 {
				t.Error("packet loss causes too many false failures")
			}
		})
	}
}

// leads does what a leader does with reports: it probes the members, and keeps those that are
// unresponsive.
type leads struct {
	mu     sync.Mutex
	silent map[string]time.Time // name to time
}

func (p *Pool) lead() *leads {
	found := &leads{silent: map[string]time.Time{}}
	p.tasks.Go(func() {
		looking := map[string]bool{}
		for {
			select {
			case name := <-p.Suspects():
				found.mu.Lock()
				if !looking[name] {
					looking[name] = true
					p.tasks.Go(func() {
						silent := p.Unresponsive(p.ctx, name)
						found.mu.Lock()
						defer found.mu.Unlock()
						delete(looking, name)
						if _, known := found.silent[name]; silent && !known {
							found.silent[name] = time.Now()
						}
					})
				}
				found.mu.Unlock()
			case <-p.ctx.Done():
				return
			}
		}
	})
	return found
}

func (f *leads) count() int { f.mu.Lock(); defer f.mu.Unlock(); return len(f.silent) }

func (f *leads) when(name string) time.Time { f.mu.Lock(); defer f.mu.Unlock(); return f.silent[name] }

// TestSweep compares settings for a pool of five members. GOSSIP_SWEEP has the number of failures for
// each; packet loss of 30 % then lasts ten times as many minutes.
func TestSweep(t *testing.T) {
	rounds, err := strconv.Atoi(os.Getenv("GOSSIP_SWEEP"))
	if err != nil {
		t.Skip("set GOSSIP_SWEEP to the number of failures; 40 take some minutes")
	}
	for _, c := range []struct {
		interval  time.Duration
		mult, max int
	}{{500, 3, 4}, {500, 2, 4}, {500, 4, 4}, {400, 3, 4}, {300, 3, 4}, {300, 2, 2}, {1000, 3, 4}} {
		mod = func(cfg *Config) {
			tm := &cfg.Timers
			tm.ProbeInterval, tm.ProbeTimeout = c.interval*time.Millisecond, c.interval*time.Millisecond/2
			tm.SuspicionMult, tm.SuspicionMaxMult = c.mult, c.max
		}
		var found, all []time.Duration
		for round := range rounds {
			synctest.Test(t, func(t *testing.T) {
				f, _, a := death(t, uint64(round), 0)
				found, all = append(found, f), append(all, a)
			})
		}
		slices.Sort(found)
		slices.Sort(all)
		silent, dead := 0, 0
		for seed := range rounds / 2 {
			synctest.Test(t, func(t *testing.T) {
				s, d := loss(t, uint64(100+seed), 20*time.Minute)
				silent, dead = silent+s, dead+d
			})
		}
		fmt.Printf("sweep: probe %v mult %d/%d: silent to a leader %v %v, dead everywhere %v %v; %v at 30 %%: silent %d, dead %d\n",
			c.interval*time.Millisecond, c.mult, c.max, found[rounds/2], found[rounds-1], all[rounds/2], all[rounds-1],
			time.Duration(rounds/2)*20*time.Minute, silent, dead)
	}
	mod = func(*Config) {}
}

// five opens a pool of five members. The first one receives reports.
func five(t *testing.T, seed uint64) (*lab, []*Pool, *leads) {
	l := newLab(t)
	l.net = memnet.New(seed)
	l.net.SetDefault(memnet.Rule{Delay: 200 * time.Microsecond})
	l.lead = true
	pools := l.cluster(5)
	return l, pools, pools[0].lead()
}

// death kills a member. It returns when the leader found it unresponsive, and when the first and the
// last of the others reported the failure.
func death(t *testing.T, seed uint64, lost float64) (found, first, all time.Duration) {
	l, pools, leader := five(t, seed)
	time.Sleep(10*time.Second + time.Duration(seed)*37*time.Millisecond)
	l.net.SetDefault(memnet.Rule{Delay: 200 * time.Microsecond, Loss: lost})
	began := time.Now()
	victim := 1 + int(seed%4)
	first, all = kill(l, pools, victim)
	time.Sleep(time.Second)
	found = leader.when(pools[victim].cfg.Name).Sub(began)
	if leader.count() != 1 {
		t.Errorf("unresponsive: %v", leader.silent)
	}
	l.close(pools...)
	return found, first, all
}

// loss returns how many living members the leader found unresponsive at 30 % packet loss, and how many
// failures were reported.
func loss(t *testing.T, seed uint64, span time.Duration) (silent, dead int) {
	l, pools, leader := five(t, seed)
	l.net.SetDefault(memnet.Rule{Delay: 200 * time.Microsecond, Loss: 0.3})
	var events []func() []Event
	for _, p := range pools {
		events = append(events, collect(p))
	}
	time.Sleep(span)
	silent, dead = leader.count(), deaths(pools, events)
	kill(l, pools, 4)
	l.close(pools...)
	return silent, dead
}
