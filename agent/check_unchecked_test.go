package agent

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/model/catalog"
	"consul.internal/model/definition"
)

// kill returns a copy of the data directory as it is now, and closes the agent. The copy lacks what
// only Close saves, and its files are older than every deadline in them.
func (l *testLocal) kill() string {
	l.t.Helper()
	dir := l.t.TempDir()
	if err := os.CopyFS(dir, os.DirFS(l.cfg.DataDir)); err != nil {
		l.t.Fatal(err)
	}
	states, _ := filepath.Glob(filepath.Join(dir, "checks", "state", "*")) // the pattern is valid
	for _, path := range states {
		if err := os.Chtimes(path, time.Now(), time.Now()); err != nil {
			l.t.Fatal(err)
		}
	}
	l.close()
	return dir
}

// takeEnded returns the checks whose sessions were ended since the last call.
func (s *servers) takeEnded() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	out := slices.Compact(slices.Sorted(slices.Values(s.ended)))
	s.ended = nil
	return out
}

// TestCrashLeavesChecksCritical checks that an instance stays out of the answers until it is checked
// again, and that its sessions end only when the check has really failed.
func TestCrashLeavesChecksCritical(t *testing.T) {
	for name, tt := range map[string]struct {
		http, discard, restart bool
		status                 catalog.Status
	}{
		"file":                {},
		"file with a status":  {status: catalog.Passing},
		"http":                {http: true},
		"http with a status":  {http: true, status: catalog.Passing},
		"no output":           {discard: true},
		"a restart meanwhile": {restart: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s, cfg := newServers(), testConfig()
				cfg.DataDir, cfg.Set.DiscardCheckOutput = t.TempDir(), tt.discard
				port := definition.Check{
					ID: "port", Name: "port", ServiceID: "web", Args: []string{"/missing/script"}, Interval: time.Minute,
					Status: tt.status, FailuresBeforeWarning: 1, FailuresBeforeCritical: 2,
				}
				cfg.Set.Services = []definition.Service{{Name: "web"}}
				cfg.Set.Checks = []definition.Check{{ID: "same", Name: "same", AliasService: "web"}}
				if !tt.http {
					cfg.Set.Checks = append(cfg.Set.Checks, port)
				}
				l := open(t, s, cfg)
				if tt.http {
					if err := l.RegisterCheck(t.Context(), &port); err != nil {
						t.Fatal(err)
					}
				}
				synctest.Wait()
				l.state.UpdateCheck("port", catalog.Passing, "")
				synctest.Wait()
				want(t, "before", s.holds(), "service web", "check port=passing", "check same=passing")
				cfg.DataDir = l.kill()
				s.takeEnded()

				l = open(t, s, cfg)
				synctest.Wait()
				if tt.restart {
					l.close()
					l = open(t, s, cfg)
					synctest.Wait()
				}
				want(t, "after the first failure", s.holds(), "service web", "check port=critical", "check same=critical")
				want(t, "ended after the first failure", s.takeEnded())
				if !l.Synced() {
					t.Error("the agent does not know that the servers have its checks")
				}
				time.Sleep(time.Minute) // time for two runs only if the first one was at once
				want(t, "ended after the second failure", s.takeEnded(), "port", "same")
			})
		})
	}
}

// TestCrashWithHealthyServices checks that the checks run at once after a crash.
func TestCrashWithHealthyServices(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, cfg := newServers(), testConfig()
		cfg.DataDir = t.TempDir()
		cfg.Set.Checks = []definition.Check{{ID: "disk", Name: "disk", Args: []string{"true"}, Interval: time.Hour}}
		cfg.DataDir = open(t, s, cfg).kill()
		open(t, s, cfg)
		synctest.Wait()
		want(t, "catalog", s.holds(), "check disk=passing")
		want(t, "ended", s.takeEnded())
	})
}

// TestRestartWithANewCheck checks that a check which is added during a quick restart takes no instance
// out of the answers before its first result.
func TestRestartWithANewCheck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, cfg := newServers(), testConfig()
		cfg.DataDir, cfg.Set.Services = t.TempDir(), []definition.Service{{Name: "web"}}
		l := open(t, s, cfg)
		synctest.Wait()
		l.close()
		cfg.Set.Checks = []definition.Check{{ID: "disk", Name: "disk", Args: []string{"true"}, Interval: time.Minute, SuccessBeforePassing: 2}}
		open(t, s, cfg)
		synctest.Wait()
		want(t, "before its result", s.holds(), "service web")
		time.Sleep(time.Minute)
		want(t, "afterwards", s.holds(), "service web", "check disk=passing")
	})
}

// TestPassingTTLOverAKill checks that the status in the definition of a TTL check holds for one TTL,
// however soon the agent is killed.
func TestPassingTTLOverAKill(t *testing.T) {
	const web = `{"Name":"web","Check":{"TTL":"12s","Status":"passing"}}`
	for name, register := range map[string]func(*testLocal){
		"http": func(l *testLocal) { l.service(web) },
		"again": func(l *testLocal) {
			l.service(web)
			time.Sleep(2 * time.Second)
			if err := l.DeregisterService(l.t.Context(), "web"); err != nil {
				l.t.Fatal(err)
			}
			l.service(web)
			time.Sleep(2 * time.Second)
		},
		"file": func(l *testLocal) {
			l.cfg.Set.Services = []definition.Service{{Name: "web", Checks: []definition.Check{{TTL: 12 * time.Second, Status: catalog.Passing}}}}
			if err := l.Reload(&l.cfg.Set); err != nil {
				l.t.Fatal(err)
			}
		},
	} {
		for away, status := range map[time.Duration]catalog.Status{time.Second: catalog.Passing, 13 * time.Second: catalog.Critical} {
			t.Run(name+" "+away.String(), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					cfg := testConfig()
					cfg.DataDir = t.TempDir()
					l := open(t, newServers(), cfg)
					register(l)
					l.ttl("service:web", catalog.Passing, "")
					cfg.Set, cfg.DataDir = l.cfg.Set, l.kill()
					time.Sleep(away)
					if got := open(t, newServers(), cfg).Checks()["service:web"]; got.Status != status {
						t.Errorf("the check is %s, want %s", got.Status, status)
					}
				})
			})
		}
	}
}
