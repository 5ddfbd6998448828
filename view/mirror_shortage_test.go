package view_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/model/changefeed"
	"consul.internal/view"
)

func TestOversizedServiceFailsAlone(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newServer()
		all := []changefeed.Change{set("n", "1", "web", "")}
		for i := range 2000 {
			all = append(all, set("n", fmt.Sprint("big", i), "big", ""))
		}
		s.apply(5, all...)
		b := view.NewBudget(view.BudgetConfig{Subscriptions: 10, Names: 64, Bytes: 1 << 20})
		m := newMirror(t, newNetwork(s), func(_ *view.MirrorConfig, d *view.MirrorDeps) { d.Budget = b })
		_, before, _ := m.Service(t.Context(), "", "web")
		for range 2 {
			if _, _, err := m.Service(t.Context(), "", "big"); err == nil || !strings.Contains(err.Error(), "larger than the 1 MiB") {
				t.Errorf("lookup of the large service: %v, want an error that names the limit", err)
			}
			time.Sleep(5 * time.Second)
		}
		if web, after, err := m.Service(t.Context(), "", "web"); web == nil || after.Stale || after.Session != before.Session {
			t.Errorf("the other service: %v with %+v, want a current answer from the same session", err, after)
		}
		if got := b.Shortage(); fmt.Sprint(got.Oversized) != fmt.Sprintf("[%s of dc1]", view.ServiceSubject("big")) || got.Evicted != 0 {
			t.Errorf("Shortage = %+v, want only the large service", got)
		}
		for i := range all[2:] {
			all[2+i].Op = changefeed.InstanceGone
		}
		s.apply(6, all[2:]...)
		time.Sleep(time.Minute)
		want(t, "after it has shrunk", say(m, t, "big"), "big: n/big0")
		if got := b.Shortage(); len(got.Oversized) != 0 {
			t.Errorf("Shortage = %+v, want nothing", got)
		}
	})
}

func TestOnlyEvictionsInUseAreReported(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newServer()
		for i := range 8 {
			s.apply(uint64(5+i), set("n", fmt.Sprint(i), fmt.Sprint("s", i), ""))
		}
		b := view.NewBudget(view.BudgetConfig{Subscriptions: 10, Names: 3, Bytes: 1 << 20})
		m := newMirror(t, newNetwork(s), func(_ *view.MirrorConfig, d *view.MirrorDeps) { d.Budget = b })
		use := func(services ...int) int {
			for _, i := range services {
				say(m, t, fmt.Sprint("s", i))
				synctest.Wait()
			}
			return b.Shortage().Evicted
		}
		use(0, 1, 2)
		time.Sleep(12 * time.Minute)
		if n := use(3, 4, 5); n != 0 {
			t.Errorf("%d evictions are reported for idle names, want 0", n)
		}
		if n := use(6, 7); n != 2 {
			t.Errorf("%d evictions are reported for names in use, want 2", n)
		}
		if time.Sleep(16 * time.Minute); use() != 0 {
			t.Error("old evictions are still reported")
		}
	})
}
