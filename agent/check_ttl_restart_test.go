package agent

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/model/catalog"
	"consul.internal/model/definition"
)

// TestTTLOverRestarts checks that a restart changes neither the status nor the deadline
// of a TTL check, wherever it is defined and whether it was reported or not.
func TestTTLOverRestarts(t *testing.T) {
	const ttl = 12 * time.Second
	for _, from := range []string{"file", "http"} {
		for _, reports := range []int{0, 1, 20} {
			for _, away := range []time.Duration{time.Second, ttl + time.Second, 24 * time.Hour} {
				t.Run(fmt.Sprintf("%s, %d reports, away for %v", from, reports, away), func(t *testing.T) {
					synctest.Test(t, func(t *testing.T) {
						cfg := testConfig()
						cfg.DataDir = t.TempDir()
						if from == "file" {
							cfg.Set.Services = []definition.Service{{Name: "web", Checks: []definition.Check{{TTL: ttl, Status: catalog.Passing}}}}
						}
						s := newServers()
						l := open(t, s, cfg)
						if from == "http" {
							l.service(`{"Name":"web","Check":{"TTL":"12s","Status":"passing"}}`)
						}
						last := time.Now()
						for range reports {
							time.Sleep(5 * time.Second)
							l.ttl("service:web", catalog.Passing, "well")
							last = time.Now()
						}
						time.Sleep(3 * time.Second)
						l.close()
						time.Sleep(away)
						l = open(t, s, cfg)
						got := l.Checks()["service:web"]
						if time.Since(last) >= ttl {
							if got.Status != catalog.Critical || !strings.HasPrefix(got.Output, "TTL expired") {
								t.Errorf("it expired while the agent was away, and is %s %q", got.Status, got.Output)
							}
							return
						}
						if got.Status != catalog.Passing {
							t.Fatalf("it is %s %q before its time", got.Status, got.Output)
						}
						time.Sleep(time.Until(last.Add(ttl)) - time.Millisecond)
						if got := l.Checks()["service:web"]; got.Status != catalog.Passing {
							t.Errorf("it expired early: %+v", got)
						}
						time.Sleep(2 * time.Millisecond)
						if got := l.Checks()["service:web"]; got.Status != catalog.Critical {
							t.Errorf("it did not expire: %+v", got)
						}
					})
				})
			}
		}
	}
}

// TestTTLStateOfOthers checks that the saved states of removed checks, and of checks that changed their kind, are deleted. The
// latter keep their status until their first result.
func TestTTLStateOfOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := testConfig()
		cfg.DataDir = t.TempDir()
		cfg.Set.Checks = []definition.Check{ttlCheck("a", time.Hour), ttlCheck("b", time.Hour)}
		l := open(t, newServers(), cfg)
		l.ttl("a", catalog.Warning, "")
		l.ttl("b", catalog.Warning, "")
		l.close()
		cfg.Set.Checks = []definition.Check{{ID: "a", Name: "a", Args: []string{"true"}, Interval: time.Hour, SuccessBeforePassing: 9}}
		l = open(t, newServers(), cfg)
		want(t, "states", l.states(), "a=warning")
		l.close()
		if entries, err := os.ReadDir(cfg.DataDir + "/checks/state"); err != nil || len(entries) != 0 {
			t.Errorf("files left: %v, %v", entries, err)
		}
	})
}
