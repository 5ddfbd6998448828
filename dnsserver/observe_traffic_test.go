package dnsserver

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/dns"

	"consul.internal/dnsserver/observe"
)

func TestTrafficCountsReplies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFederation(t, nil)
		f.s.history.Add(f.s.sample())
		f.s.sampler.Go(f.s.keepHistory)
		for _, name := range []string{"steady.service.consul.", "steady.service.consul.", "nosuch.service.consul.", "example.com."} {
			f.s.respond(pack(t, name, dns.TypeA), make([]byte, udpBuffer), client{addr: local})
		}
		time.Sleep(2*observe.Step + time.Second)
		traffic := NewDirect(f.s).Traffic()
		if got, want := traffic.Last(observe.Span).Totals, (observe.Totals{Replies: 4, Missing: 1, Failed: 1}); got != want || len(traffic) != 4 {
			t.Errorf("%d samples with %+v, want 4 with %+v", len(traffic), got, want)
		}
		if got := traffic.PerSecond(); got != 0 {
			t.Errorf("%v queries a second after a pause", got)
		}
		if err := f.s.Close(); err != nil {
			t.Error(err)
		}
	})
}

// TestStaleNames checks that both paths mark a name as stale, and that an explanation does not count as a stale answer.
func TestStaleNames(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const name, addresses = "steady.service.consul.", "10.0.0.0 10.0.0.1 10.0.0.2"
		f := newFederation(t, nil)
		d := NewDirect(f.s)
		check := func(want bool) {
			t.Helper()
			for path, answer := range map[string]handler{"slow": f.s.respond, "fast": f.s.answerFast} {
				f.s.count.top = observe.NewTop()
				answer(pack(t, name, dns.TypeA), make([]byte, udpBuffer), client{addr: local})
				if got := d.Top(1).Names; len(got) != 1 || got[0].Stale != want {
					t.Errorf("%s path: %+v, want Stale %t", path, got, want)
				}
			}
		}
		f.want(name, addresses)
		check(false)
		f.all["dc1"].reach(false)
		f.wantCourse(name, 3*time.Second, addresses+", "+addresses+" stale")
		f.want(name, addresses+" stale")
		check(true)
		before := f.s.Stats().Stale
		if e, err := d.Explain(t.Context(), name, "A", local); err != nil || !e.Stale || f.s.Stats().Stale != before {
			t.Errorf("%+v, %v; %d stale answers were counted", e, err, f.s.Stats().Stale-before)
		}
	})
}
