package dnsserver

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/dns"

	"consul.internal/internal/boottime"
	"consul.internal/model/catalog"
)

// TestSuspendEndsPreparedAnswers checks that neither path answers past MaxStale, whether the answer was current or stale before.
func TestSuspendEndsPreparedAnswers(t *testing.T) {
	const name = "db.service.consul."
	for _, tt := range []struct {
		cutOff, maxStale, suspended time.Duration
		before                      string
	}{
		{0, 5 * time.Second, time.Minute, "10.1.0.1"},
		{3 * time.Second, 5 * time.Second, time.Minute, "10.1.0.1 stale"},
		{0, 2 * boottime.UnknownAge, boottime.UnknownAge, "10.1.0.1"},
	} {
		synctest.Test(t, func(t *testing.T) {
			f := newFederation(t, nil)
			f.set("dc1", instanceAt("db", "10.1.0.1", catalog.Passing))
			f.rules("dc1", &catalog.Resolver{Service: "db", Policy: &catalog.Policy{MaxStale: tt.maxStale}})
			f.want(name, "10.1.0.1")
			if tt.cutOff > 0 {
				f.all["dc1"].reach(false)
				time.Sleep(tt.cutOff)
			}
			f.want(name, tt.before)
			f.machine.Suspend(tt.suspended)
			req, from := pack(t, name, dns.TypeA), client{addr: local}
			if fast := f.s.answerFast(req, make([]byte, udpBuffer), from); fast != nil && summary(t, fast) != "SERVFAIL" {
				t.Errorf("%+v: the fast path answers %s", tt, summary(t, fast))
			}
			if got := summary(t, f.s.answerSlow(req, make([]byte, udpBuffer), from)); got != "SERVFAIL" {
				t.Errorf("%+v: the slow path answers %s", tt, got)
			}
		})
	}
}
