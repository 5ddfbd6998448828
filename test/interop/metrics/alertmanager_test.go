package metrics

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"sync"
	"testing"

	"consul.internal/test/harness"
)

// TestAlertmanagerNotifies follows the health of a service through a real Prometheus and Alertmanager to a webhook.
// Only the alerts' waiting times are shortened; TestAlertsFire checks those.
func TestAlertmanagerNotifies(t *testing.T) {
	const server, manager = "prometheus", "prometheus-alertmanager"
	harness.Need(t, server, manager)
	var told sync.Map // from the alert and its service to the last status
	hook := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		var message struct {
			Alerts []struct {
				Status string
				Labels map[string]string
			}
		}
		if err := json.NewDecoder(r.Body).Decode(&message); err != nil {
			t.Error(err)
		}
		for _, a := range message.Alerts {
			told.Store(a.Labels["alertname"]+" "+a.Labels["service"]+" "+a.Labels["datacenter"], a.Status)
		}
	}))
	t.Cleanup(hook.Close)
	a, dir := start(t), t.TempDir()
	write := func(name, text string) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	shipped, err := os.ReadFile(rules)
	if err != nil {
		t.Fatal(err)
	}
	quick := write("alerts.yml", regexp.MustCompile(`for: \w+`).ReplaceAllString(string(shipped), "for: 1s"))
	harness.Serve(t, exec.Command(manager, "--storage.path="+dir, "--web.listen-address="+a.Addr+":9093", "--cluster.listen-address=",
		"--config.file="+write("alertmanager.yml", fmt.Sprintf(`
route: {receiver: hook, group_by: ['...'], group_wait: 0s, group_interval: 1s}
receivers: [{name: hook, webhook_configs: [{url: %q}]}]`, hook.URL))))
	harness.Serve(t, exec.Command(server, "--storage.tsdb.path="+filepath.Join(dir, "data"), "--web.listen-address="+a.Addr+":9090",
		"--rules.alert.resend-delay=1s", "--config.file="+write("prometheus.yml",
			fmt.Sprintf(configuration+`alerting: {alertmanagers: [{static_configs: [{targets: ["%[2]s:9093"]}]}]}`, quick, a.Addr))))
	hears := func(alert, status string) {
		t.Helper()
		harness.Within(t, patience, alert+" "+status, func() error {
			if got, _ := told.Load(alert + " dc1"); got != status {
				return fmt.Errorf("it is %v", got)
			}
			return nil
		})
	}
	for id, name := range map[string]string{"web-1": "web", "web-2": "web", "db": "db"} {
		a.must(http.MethodPut, "/v1/agent/service/register", fmt.Sprintf(`{"ID":%q,"Name":%q,"Check":{"TTL":"1h","Status":"passing"}}`, id, name))
	}
	a.must(http.MethodPut, "/v1/agent/service/maintenance/db?enable=true", "")
	a.must(http.MethodPut, "/v1/agent/check/fail/service:web-1", "")
	hears("ConsulServiceDegraded web", "firing")
	a.must(http.MethodPut, "/v1/agent/check/fail/service:web-2", "")
	hears("ConsulServiceDown web", "firing")
	hears("ConsulServiceDegraded web", "resolved")
	a.must(http.MethodPut, "/v1/agent/check/warn/service:web-2", "")
	hears("ConsulServiceDown web", "resolved")
	if status, ok := told.Load("ConsulServiceDown db dc1"); ok {
		t.Errorf("the alert for a service in maintenance is %v", status)
	}
}
