package steered

import (
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/model/catalog"
	"consul.internal/model/condition"
)

func named(name string) func(*catalog.Instance) {
	return func(i *catalog.Instance) { i.Service.ID, i.Service.Name = name, name }
}

func TestOneChangeRecomputesOneName(t *testing.T) {
	l, names := newLab(t), []string{"a", "b", "c"}
	l.h.followed.limit = len(names)
	for n, name := range names {
		l.add("dc1", n, "a", named(name))
	}
	before := l.h.update(t.Context(), &question{Form: Services, Client: l.h.deps.Agent}, names)
	l.add("dc1", 9, "a", named("b"))
	for n, res := range l.h.update(t.Context(), &question{Form: Checks, Client: l.h.deps.Agent}, names) {
		if got, want := res != before[n], names[n] == "b"; got != want {
			t.Errorf("after a change of b, %s was computed again: %t, want %t", names[n], got, want)
		}
	}
}

func TestRemoteTargetsCountTowardsTheLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		l.h.followed.limit = 4
		want := func(when string, severity condition.Severity) {
			t.Helper()
			err := l.h.computeAll(t.Context(), &question{Form: Services, Client: l.h.deps.Agent}, nil).err
			if got := l.h.PortStatus().Conditions(); (err != nil) != severity.IsFault() || len(got) != 1 || got[0].Severity != severity {
				t.Errorf("%s: the list's error is %v, and the conditions are %v; want severity %v", when, err, got, severity)
			}
		}
		l.add("dc1", 1, "a", status(catalog.Critical))
		l.add("dc1", 2, "a", named("b"))
		want("two names", condition.OK)
		l.add("dc1", 3, "a", named("c"))
		want("three names", condition.Advice)
		l.add("dc1", 4, "a", named("d"))
		want("four names", condition.Advice)
		l.add("dc2", 5, "a")
		l.steer("dc1", &catalog.Policy{Own: true, Failover: []string{"dc2"}})
		want("a failover", condition.Degraded)
		l.steer("dc1", nil)
		time.Sleep(followedIdle + time.Second)
		want("after the failover", condition.Advice)
		l.add("dc1", 6, "a", named("e"))
		want("five names", condition.Degraded)
		l.add("dc1", 6, "a", named("e"), func(i *catalog.Instance) { i.Service.Name = "d" })
		want("four names again", condition.Advice)
	})
}
