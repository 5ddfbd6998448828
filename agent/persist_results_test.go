package agent

import (
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/model/catalog"
	"consul.internal/model/definition"
)

// TestSavedResultLacksTheQuery checks that an output which release 0.4.0 has saved loses the query of the check's URL.
func TestSavedResultLacksTheQuery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := persistent(t)
		const url = "http://127.0.0.1:1/health?key=s3cret"
		cfg.Set.Checks = []definition.Check{{ID: "web", Name: "web", HTTP: url, Interval: time.Hour, FailuresBeforeCritical: 9}}
		l := open(t, newServers(), cfg)
		l.state.UpdateCheck("web", catalog.Passing, "HTTP GET "+url+": 200 OK")
		l.close()
		want(t, "after the start", open(t, newServers(), cfg).states(), "web=passing HTTP GET http://127.0.0.1:1/health: 200 OK")
	})
}

// TestResultsSurviveRestart checks when a check begins with its last result.
func TestResultsSurviveRestart(t *testing.T) {
	for name, tt := range map[string]struct {
		between func(l *testLocal, cfg *Config)
		want    string
	}{
		"restart":   {func(l *testLocal, _ *Config) { l.close() }, "disk=passing fine"},
		"new token": {func(l *testLocal, c *Config) { l.close(); c.Set.Checks[0].Token = "t" }, "disk=passing fine"},
		"long stop": {func(l *testLocal, _ *Config) { l.close(); time.Sleep(time.Minute) }, "disk=critical"},
		"leave":     {func(l *testLocal, _ *Config) { l.StopSync(); l.close() }, "disk=critical"},
		"edited":    {func(l *testLocal, c *Config) { l.close(); c.Set.Checks[0].Args = []string{"/missing/other"} }, "disk=passing fine"},
		"damaged file": {func(l *testLocal, c *Config) {
			l.close()
			if err := os.Truncate(filepath.Join(c.DataDir, "check-results.json"), 20); err != nil {
				l.t.Fatal(err)
			}
		}, "disk=critical"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cfg := testConfig()
				cfg.DataDir = t.TempDir()
				cfg.Set.Checks = []definition.Check{{
					ID: "disk", Name: "disk", Args: []string{"/missing/script"}, Interval: time.Minute, FailuresBeforeCritical: 2,
				}}
				l := open(t, newServers(), cfg)
				l.state.UpdateCheck("disk", catalog.Passing, "fine")
				tt.between(l, &cfg)
				l = open(t, newServers(), cfg)
				synctest.Wait()
				want(t, "after the start", l.states(), tt.want)
				time.Sleep(time.Minute) // time for two runs only if the first one was at once
				if c, _ := l.Check("disk"); c.Status != catalog.Critical {
					t.Errorf("after an interval the failing check is %s", c.Status)
				}
			})
		})
	}
}
