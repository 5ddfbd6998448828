package agent

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/model/condition"
	"consul.internal/model/definition"
)

func withLeader(d *Deps) { d.HasLeader = func() bool { return true } }

func (l *testLocal) reports(p condition.Problem) bool {
	return slices.ContainsFunc(l.Conditions(), func(c condition.Condition) bool { return c.Code == p.Code })
}

// TestManyLargeChecks has more checks than one request or one reply can hold.
func TestManyLargeChecks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const checks = 2200
		s, cfg := newServers(), testConfig()
		web := definition.Service{ID: "web", Name: "web"}
		for i := range checks {
			c := ttlCheck(fmt.Sprintf("c%04d", i), time.Hour)
			c.Notes, c.Status = strings.Repeat("x", 4000), catalog.Passing
			web.Checks = append(web.Checks, c)
		}
		web.Checks[checks-1].Status = catalog.Critical
		cfg.Set.Services = []definition.Service{web}
		s.committed = func() {
			if s.services["web"] != nil && s.checks["c2199"] == nil {
				t.Error("the service is in the catalog without its failing check")
			}
		}
		l := open(t, s, cfg, withLeader)
		synctest.Wait()
		if n := len(s.holds()); n != checks+1 {
			t.Fatalf("the catalog has %d entries, want %d", n, checks+1)
		}
		s.take()
		s.mu.Lock()
		delete(s.checks, "c2100")
		s.mu.Unlock()
		l.SyncNow()
		synctest.Wait()
		want(t, "the repair of a check on the last page", s.take(), "0s register c2100=passing")
	})
}

func TestChangesAreSentWithoutComparison(t *testing.T) {
	for _, when := range []string{"from the start", "later"} {
		synctest.Test(t, func(t *testing.T) {
			s, cfg := newServers(), testConfig()
			s.replyLimit = 1
			cfg.Set.Checks = []definition.Check{ttlCheck("a", time.Hour), ttlCheck("b", time.Hour)}
			l := open(t, s, cfg, withLeader)
			synctest.Wait()
			if when == "from the start" {
				l.close()
				l = open(t, s, cfg, withLeader)
			}
			time.Sleep(5 * time.Minute)
			l.state.UpdateCheck("a", catalog.Warning, "")
			synctest.Wait()
			want(t, when, s.holds(), "check a=warning", "check b=critical")
			if err := l.EnableNodeMaintenance(t.Context(), "", ""); err != nil || s.check(catalog.NodeMaintenance) == nil {
				t.Errorf("%s: EnableNodeMaintenance = %v, and the catalog has %q", when, err, s.holds())
			}
			if !l.reports(condition.SyncFails) {
				t.Errorf("%s: got %v, want the failing comparison", when, l.Conditions())
			}
			s.mu.Lock()
			s.replyLimit = 0
			s.mu.Unlock()
			if time.Sleep(retryMax); len(l.Conditions()) > 0 {
				t.Errorf("%s: got %v after the repair, want nothing", when, l.Conditions())
			}
		})
	}
}

func TestUnsentMaintenanceFails(t *testing.T) {
	for what, breakServers := range map[string]func(*servers){
		"fails": func(s *servers) { s.err = fault.Newf(fault.Unknown, "broken") },
		"hangs": func(s *servers) { s.slow = 20 * time.Second },
	} {
		synctest.Test(t, func(t *testing.T) {
			s := newServers()
			l := open(t, s, testConfig(), withLeader)
			synctest.Wait()
			breakServers(s)
			for range 2 {
				if err := l.EnableNodeMaintenance(t.Context(), "", ""); err == nil || !strings.Contains(err.Error(), "not in the catalog") {
					t.Errorf("with a leader that %s: EnableNodeMaintenance = %v, want an error", what, err)
				}
			}
			s.fail(nil)
			time.Sleep(time.Minute)
			if err := l.EnableNodeMaintenance(t.Context(), "", ""); err != nil || s.check(catalog.NodeMaintenance) == nil {
				t.Errorf("after a leader that %s: EnableNodeMaintenance = %v, and the catalog has %q", what, err, s.holds())
			}
		})
	}
}

func TestOutageIsNoFailingSynchronisation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServers()
		s.fail(fault.NoLeader)
		l := open(t, s, testConfig())
		err := l.EnableNodeMaintenance(t.Context(), "", "")
		if time.Sleep(time.Hour); err != nil || len(l.Conditions()) > 0 {
			t.Errorf("without a leader: got %v and %v, want neither", err, l.Conditions())
		}
	})
}
