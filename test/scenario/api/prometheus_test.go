package api_test

import (
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"consul.internal/test/harness"
	"consul.internal/test/lab"
)

// TestPrometheusScrapes checks that a real Prometheus can scrape the agent's metrics.
// It does not test discovery, because Debian builds Prometheus without consul_sd.
// It runs in real time, because Prometheus is another process.
func TestPrometheusScrapes(t *testing.T) {
	harness.Need(t, "prometheus")
	n := lab.StartReal(t, harness.Loopback(t), "-dev")
	dir := t.TempDir()
	conf := harness.Write(t, filepath.Join(dir, "prometheus.yml"), fmt.Sprintf(`
scrape_configs:
  - job_name: agent
    scrape_interval: 1s
    metrics_path: /v1/agent/metrics
    params: {format: [prometheus]}
    static_configs:
      - targets: ["%s:8500"]
`, n.Addr))
	l, err := net.Listen("tcp", n.Addr+":0")
	if err != nil {
		t.Fatal(err)
	}
	listen := l.Addr().String()
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	log, err := os.Create(filepath.Join(dir, "log"))
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	cmd := exec.Command("prometheus", "--config.file="+conf, "--storage.tsdb.path="+filepath.Join(dir, "data"),
		"--web.listen-address="+listen)
	cmd.Stdout, cmd.Stderr = log, log
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := cmd.Process.Signal(syscall.SIGKILL); err != nil {
			t.Error(err)
		}
		_ = cmd.Wait() // always reports the signal
		if t.Failed() {
			text, err := os.ReadFile(log.Name())
			t.Logf("log of prometheus: %v\n%s", err, text)
		}
	})
	type target struct {
		ScrapePool string
		ScrapeURL  string
		Health     string
	}
	targets := func(pool string) (found []target) {
		r, err := http.Get("http://" + listen + "/api/v1/targets?state=active")
		if err != nil {
			return nil // not up yet
		}
		defer r.Body.Close()
		var body struct {
			Data struct{ ActiveTargets []target }
		}
		if err := json.NewDecoder(r.Body).Decode(&body); err != nil {
			return nil
		}
		for _, tg := range body.Data.ActiveTargets {
			if tg.ScrapePool == pool {
				found = append(found, tg)
			}
		}
		return found
	}
	harness.Await(t, "Prometheus to read the agent's metrics", func() bool {
		found := targets("agent")
		return len(found) == 1 && found[0].Health == "up"
	})
}
