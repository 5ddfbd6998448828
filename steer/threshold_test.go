package steer_test

import (
	"strings"
	"testing"

	"consul.internal/model/catalog"
	"consul.internal/steer"
)

func TestThreshold(t *testing.T) {
	type policy = catalog.Policy
	with := func(p policy) policy {
		p.LastResort, p.LastResortBelow = catalog.ResortCritical, 30
		return p
	}
	plain, zone := with(policy{}), with(policy{Prefer: "zone"})
	for _, tt := range []struct {
		policy     policy
		legs, want string
		below      bool
	}{
		{plain, "1 dc1=a:+ b:---------", "dc1/a=10 dc1/b=90", true},
		{plain, "1 dc1=a:++ b:--------", "dc1/a=20 dc1/b=80", true},
		{plain, "1 dc1=a:+++ b:-------", "dc1/a=100", false},
		{plain, "1 dc1=a:- b:---------", "dc1/a=10 dc1/b=90", false},
		{plain, "1 dc1=a:+ b:-- c:mmmmdddd", "dc1/a=100", false},
		{plain, "1 dc1=a:+ b:--- c:mmmmdddd", "dc1/a=25 dc1/b=75", true},
		{policy{LastResortBelow: 30}, "1 dc1=a:+ b:---- > dc2=a:+", "dc1/a=100", false},
		{policy{LastResort: "critical"}, "1 dc1=a:+ b:----", "dc1/a=100", false},
		{policy{LastResort: "critical", LastResortBelow: 100}, "1 dc1=a:+++ b:-", "dc1/a=75 dc1/b=25", true},
		{policy{LastResort: "critical", LastResortBelow: 100}, "1 dc1=a:+++ b:m", "dc1/a=100", false},
		{policy{LastResort: "unreachable", LastResortBelow: 30}, "1 dc1=a:+ b:u c:---", "dc1/a=50 dc1/b=50", true},
		{policy{LastResort: "unreachable", LastResortBelow: 30}, "1 dc1=a:+ c:---", "dc1/a=100", false},

		// Another level or a failover target comes first.
		{plain, "1 dc1=a:+ b:--------- > dc2=a:+", "dc1/a=33 dc2/a=67", false},
		{with(policy{SpillBelow: 70}), "1 dc1=a:+ b:--------- > dc2=a:+", "dc1/a=14 dc2/a=86", false},
		{with(policy{SpillBelow: 70, MinHealthy: 5}), "1 dc1=a:+ b:---------", "dc1/a=10 dc1/b=90", true},
		{with(policy{MinHealthy: 5}), "1 dc1=a:+ b:-", "dc1/a=100", false},
		{plain, "1 dc1=a:+ b:--- > dc2=lost a:+", "dc1/a=25 dc1/b=75", true},
		{plain, "1 dc1=a:+ b:--- > dc2=a:d", "dc1/a=25 dc1/b=75", true},
		{plain, "1 dc1=a:+ b:--- > dc2=a:+---", "dc1/a=25 dc1/b=75", true},
		{plain, "1 dc1=a:---- > dc2=a:+ b:---", "dc1/a=50 dc2/a=12 dc2/b=38", true},
		{plain, "1 dc1=a:- > dc2=lost a:+ b:---", "dc2/a=25 dc2/b=75", true},
		{plain, "1 dc1=a:- > dc2=lost a:+ b:-", "dc2/a=100", false},
		{zone, "1 dc1=a:+--------- b:++", "dc1/a=33 dc1/b=67", false},
		{zone, "1 dc1=a:+--- b:+---", "dc1/a=100", true},
		{zone, "1 dc1=a:---- b:+---", "dc1/a=50 dc1/b=50", true},

		{plain, "90 dc1=a:---- | 10 dc2=a:+---", "dc1/a=90 dc2/a=10", true},
		{plain, "90 dc1=a:+ b:--- | 10 dc2=a:+", "dc1/a=90 dc2/a=10", false},
		{plain, "1 dc1=a:---- | 0 dc2=a:+ b:---", "dc2/a=25 dc2/b=75", true},
	} {
		c := steer.Split(t.Context(), policyOf(tt.policy), legsOf(tt.legs))
		if got := percents(c, false); got != tt.want || (c.Resort == steer.ResortBelow) != tt.below {
			t.Errorf("%s with %+v: %s under resort %d, want %s, and below the threshold: %t",
				tt.legs, tt.policy, got, c.Resort, tt.want, tt.below)
		}
	}
}

func TestBelowThreshold(t *testing.T) {
	p := policyOf(catalog.Policy{LastResort: catalog.ResortCritical, LastResortBelow: 30})
	weak := targetOf("dc1", "a:+ b:--- c:d")
	c := steer.Choose(p, []steer.Target{weak})
	a := c.Account()
	if l := a.Legs[0].Targets[0].Levels[0]; !strings.Contains(a.Resort, "LastResortBelow") || l.Healthy != 1 || l.Counted != 4 {
		t.Errorf("the account has %q and %+v, want the threshold and 1 healthy instance of 4", a.Resort, l)
	}
	if got := c.Source(&c.Levels[0]); got != steer.LastResort {
		t.Errorf("the source is %q, want %q", got, steer.LastResort)
	}
	if got := c.Retries(); len(got) != 1 || got[0][0].Instance.Node.Name != "c0" {
		t.Errorf("the retries are %v, want the drained instance", got)
	}
	c = steer.Choose(p, []steer.Target{weak, {Datacenter: "dc2", State: steer.Unknown}})
	if got := percents(c, false); got != "dc1/a=25 dc1/b=75" || !c.Stale {
		t.Errorf("beside an unknown failover target: %s, stale: %t; want four instances, marked as stale", got, c.Stale)
	}
	p.All = true
	c = steer.Choose(p, []steer.Target{weak, targetOf("dc2", "a:----")})
	if got, want := percents(c, false), "dc1/a=12 dc1/b=38 dc2/a=50"; got != want {
		t.Errorf("all datacenters: %s, want %s", got, want)
	}
}
