package state

import (
	"math/rand/v2"
	"testing"
	"time"

	"consul.internal/model/catalog"
	"consul.internal/model/catalog/summary"
	"consul.internal/model/history"
)

// TestSummaryFollowsChanges compares the summary that is kept with one that is counted from scratch.
func TestSummaryFollowsChanges(t *testing.T) {
	s, r := New(nil), rand.New(rand.NewPCG(1, 2))
	for step := range uint64(1500) {
		tx := s.Begin(step + 1)
		if add, remove := randomStep(r); add == nil {
			tx.Deregister(remove)
		} else if tx.EnsureRegistration(add) != nil {
			tx.Abort()
			continue
		}
		tx.Commit()
		if r.IntN(3) > 0 {
			continue
		}
		_, all := s.Inventory(nil).Nodes("")
		for _, list := range []string{summary.Services, summary.Nodes, summary.Causes} {
			q := summary.Query{List: list, Size: summary.MaxSize}
			if got, want := asJSON(t, s.Summary().Select(q, nil)), asJSON(t, summary.Of(all).Select(q, nil)); got != want {
				t.Fatalf("step %d, %s:\n got %s\nwant %s", step, list, got, want)
			}
		}
	}
}

// TestHistorySkipsReplay checks that replayed entries do not get the time of the restart.
func TestHistorySkipsReplay(t *testing.T) {
	s, log := New(nil), history.New(time.Now)
	s.KeepHistory(log)
	set := func(index uint64, status catalog.Status) {
		tx := s.Begin(index)
		if err := tx.EnsureRegistration(reg("n1", "web", &catalog.Check{CheckID: "disk", Status: status})); err != nil {
			t.Fatal(err)
		}
		tx.Commit()
	}
	s.HoldFeed()
	set(1, catalog.Passing)
	s.ReleaseFeed()
	set(2, catalog.Critical)
	list, _ := log.List("", 10, func(*history.Change) bool { return true })
	if len(list) != 1 || list[0].From != catalog.Passing || list[0].To != catalog.Critical || !log.When(1).Before || log.When(2).Before {
		t.Errorf("history = %s, When(1) = %v, When(2) = %v; want one change from passing to critical, and only index 1 before the log",
			asJSON(t, list), log.When(1), log.When(2))
	}
}
