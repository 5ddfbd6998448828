package transfer

import (
	"slices"
	"strings"
	"testing"
	"time"

	"consul.internal/model/catalog"
	"consul.internal/model/changefeed"
)

func TestPoliciesAndDrains(t *testing.T) {
	st := newState(t, allowed(), nil)
	inRack := func(rack, addr string, tags ...string) []changefeed.Change {
		n, i := node(rack, addr, map[string]string{"rack": rack}), instance(rack, addr, "web", "web", catalog.Passing, tags...)
		i.Instance.Node = n.Node
		return []changefeed.Change{n, i}
	}
	st.apply(slices.Concat(inRack("a", "10.1.0.1"), inRack("b", "10.1.0.2", "only"))...)
	held, serial := st.full(t)
	plain := held.sorted()
	// set changes the rules, and returns the records that a secondary then lacks or has in addition.
	set := func(r catalog.Resolver) (differences []string) {
		t.Helper()
		r.Service = "web"
		st.apply(changefeed.Change{Op: changefeed.ResolverSet, Resolver: &r})
		rrs, err := st.fetch(t, ixfr(serial), nil)
		if err != nil {
			t.Fatal(err)
		}
		held, serial, _ = held.update(t, rrs)
		now := held.sorted()
		for _, rr := range slices.Concat(plain, now) {
			if slices.Contains(plain, rr) != slices.Contains(now, rr) {
				differences = append(differences, rr)
			}
		}
		return differences
	}
	drains := func(rack string, until time.Time) []*catalog.Drain {
		return []*catalog.Drain{{NodeMeta: map[string]string{"rack": rack}, Until: until}}
	}
	later := time.Now().Add(time.Hour)
	if got := set(catalog.Resolver{Policy: &catalog.Policy{Weighted: true, Answers: 1}}); got != nil {
		t.Errorf("a policy changes %q", got)
	}
	if got := set(catalog.Resolver{Drains: []*catalog.Drain{{Until: later}}}); got != nil {
		t.Errorf("a drain of the datacenter changes %q", got)
	}
	for name, until := range map[string]time.Time{"active": later, "not yet deleted": {}} {
		got := strings.Join(set(catalog.Resolver{Drains: drains("b", until)}), "\n")
		if !strings.Contains(got, "web.service.consul. 7 IN A 10.1.0.2") || strings.Contains(got, "only") || strings.Contains(got, "10.1.0.1") {
			t.Errorf("a drain that is %s changes:\n%s", name, got)
		}
	}
	if got := set(catalog.Resolver{}); got != nil {
		t.Errorf("after the drain: %q", got)
	}
}
