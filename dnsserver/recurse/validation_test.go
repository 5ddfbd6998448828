package recurse

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/miekg/dns"

	"consul.internal/model/condition"
)

func TestProbeDNSSEC(t *testing.T) {
	plain := says(dns.RcodeSuccess, ". 60 IN NS ns.example.")
	root := func(validates bool) server {
		return func(network string, q *dns.Msg) []*dns.Msg {
			m := plain(network, q)[0]
			m.Answer, m.Ns = append(m.Answer, m.Ns...), nil
			m.AuthenticatedData = validates && q.IsEdns0().Do() && !q.CheckingDisabled
			return []*dns.Msg{m}
		}
	}
	for _, c := range []struct {
		first, second server
		severity      condition.Severity
		text          string
	}{
		{root(true), root(true), condition.OK, "is on at " + one + ", " + two + ";"},
		{root(false), root(false), condition.OK, "is off at " + one + ", " + two + ";"},
		{root(false), root(true), condition.Advice, "is on at " + two + ", and off at " + one + ";"},
		{root(true), func(string, *dns.Msg) []*dns.Msg { return nil }, condition.OK, "is on at " + one + ";"},
		{root(true), says(dns.RcodeServerFailure), condition.Advice, "is on at " + one + ", and unknown at " + two + ";"},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := &network{servers: map[string]server{one: c.first, two: c.second, three: resolves}}
			r := newRecursor(t, w, nil, one, two)
			all := must(r.Probe(t.Context(), []Route{routed("x", three).Route}))
			before := len(Statuses(all).Conditions())
			r.ProbeDNSSEC(t.Context(), all)
			got := Statuses(all).Conditions()[before:]
			if len(got) != 1 || got[0].Severity != c.severity || !strings.Contains(got[0].Text, c.text) {
				t.Errorf("ProbeDNSSEC added %v, want one condition of severity %d with %q", got, c.severity, c.text)
			}
		})
	}
}
