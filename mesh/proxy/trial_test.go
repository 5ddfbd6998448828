package proxy

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"consul.internal/model/intention"
)

// tried returns the entry of db with one intention for web, and a trial that ends after left.
func tried(action string, left time.Duration) string {
	return fmt.Sprintf(`{"Kind":"service-intentions","Name":"db","Sources":[{"Name":"web","Action":%q}],"Meta":{%q:%q}}`,
		action, intention.TrialKey, intention.Trial{Until: time.Now().Add(left)})
}

func (f *fixture) onTrial() (n uint64) {
	for _, p := range f.traffic.status() {
		n += p.OnTrial
	}
	return n
}

func TestTrialCountsEachDeniedConnectionOnce(t *testing.T) {
	f := newFixture(t, Config{Sweep: 5 * time.Millisecond})
	f.db(echo)
	f.write(tried("allow", time.Hour))
	before := f.connected()
	if n := f.onTrial(); n != 0 {
		t.Errorf("%d allowed connections were counted", n)
	}
	f.write(tried("deny", time.Hour))
	during := f.connected()
	f.logged("web => db (deny); a trial lets the connection through until")
	f.until("both connections to be counted", func() bool { return f.onTrial() >= 2 })
	f.enforce()
	text := string(f.deps.Metrics.PrometheusText())
	if f.onTrial() != 2 || !strings.Contains(text, `consul_mesh_proxy_trial{source="web",destination="db"} 2`) {
		t.Errorf("%d connections were counted, want 2:\n%s", f.onTrial(), text)
	}
	must(0, ping(before))

	f.write(tried("deny", -time.Second))
	f.logged(reasonRevoked)
	f.until("the connections to be closed", func() bool { return ping(before) != nil && ping(during) != nil })
	f.refused("consul explain web db")
}

func TestTrialEndsWithoutIntentions(t *testing.T) {
	f := newFixture(t, Config{Sweep: 5 * time.Millisecond})
	f.db(echo)
	f.write(tried("deny", time.Hour))
	c := f.connected()
	f.change(func() { delete(f.policies, "db") })
	f.enforce()
	must(0, ping(c))
	f.until("the connection to be closed", func() bool {
		for _, l := range f.allLinks() {
			if l.trialUntil.Load() != nil {
				l.trialUntil.Store(new(time.Now())) // the hour is over
			}
		}
		return ping(c) != nil
	})
	f.logged("the trial of the intentions of db ended")
}

func TestTrialChecksCertificates(t *testing.T) {
	f := newFixture(t, Config{})
	f.db(echo)
	f.write(tried("deny", time.Hour))
	f.change(func() { f.leaves["web"] = issue(issue(nil, "spiffe://td.consul", 0), uri("web"), 0) })
	f.refused("unknown authority")
	if n := f.onTrial(); n != 0 {
		t.Errorf("%d connections were let through", n)
	}
}
