package metrics

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"consul.internal/test/harness"
)

// patience is the longest wait, for slow machines.
const patience = time.Minute

var rules = filepath.Join("..", "..", "..", "monitoring", "alerts.yml")

// TestRulesAreAccepted checks that promtool accepts monitoring/alerts.yml.
func TestRulesAreAccepted(t *testing.T) {
	harness.Need(t, "promtool")
	out, err := exec.CommandContext(t.Context(), "promtool", "check", "rules", rules).CombinedOutput()
	if err != nil || !bytes.Contains(out, []byte("SUCCESS")) {
		t.Errorf("promtool check rules = %v, want SUCCESS:\n%s", err, out)
	}
}

// TestAlertsFire has promtool evaluate the rules over the series in testdata.
func TestAlertsFire(t *testing.T) {
	harness.Need(t, "promtool")
	cmd := exec.CommandContext(t.Context(), "promtool", "test", "rules", filepath.Join("testdata", "alerts_test.yml"))
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("promtool test rules failed: %v\n%s", err, out)
	}
}

// style are promtool's complaints about metric names that must not change, because
// existing dashboards use them.
var style = []string{
	`counter metrics should have "_total" suffix`,
	`metric names should be written in 'snake_case' not 'camelCase'`,
	`non-histogram and non-summary metrics should not have "_count" suffix`,
	`metric names should not contain abbreviated units`,
}

// TestPageIsAccepted checks that promtool can parse the metrics page, and complains
// only about names.
func TestPageIsAccepted(t *testing.T) {
	harness.Need(t, "promtool")
	a := start(t)
	text := a.must(http.MethodGet, "/v1/agent/metrics?format=prometheus", "")
	cmd := exec.CommandContext(t.Context(), "promtool", "check", "metrics")
	cmd.Stdin = strings.NewReader(text)
	out, err := cmd.CombinedOutput()
	if exit := new(exec.ExitError); err != nil && (!errors.As(err, &exit) || exit.ExitCode() != 3) { // status 3: the page is valid, with complaints
		t.Fatalf("promtool ended with %v, want exit status 0 or 3:\n%s", err, out)
	}
	complaints := 0
	for line := range strings.Lines(string(out)) {
		complaints++
		if !slices.ContainsFunc(style, func(s string) bool { return strings.Contains(line, s) }) {
			t.Errorf("promtool: %s", line)
		}
	}
	if families := strings.Count(text, "# TYPE "); families < 50 {
		t.Errorf("only %d metrics", families)
	} else {
		t.Logf("%d metrics, %d complaints, all of them of the style of known names", families, complaints)
	}
}

const configuration = `
global: {scrape_interval: 500ms, evaluation_interval: 500ms}
rule_files: [%[1]q]
scrape_configs:
  - job_name: consul
    metrics_path: /v1/agent/metrics
    params: {format: [prometheus]}
    static_configs: [{targets: ["%[2]s:8500"]}]
  - job_name: services
`

// These are two ways to discover services. Debian's package lacks consul_sd, so
// test/interop/prometheus runs that part of Prometheus separately. DNS returns only
// passing instances.
const (
	byCatalog = `
    consul_sd_configs: [{server: "%[2]s:8500", services: [web], refresh_interval: 500ms}]
    relabel_configs: [{source_labels: [__meta_consul_health], regex: passing, action: keep}]
`
	byDNS = `
    dns_sd_configs: [{names: [web.service.consul], type: SRV, refresh_interval: 500ms}]
`
)

// TestPrometheusScrapes runs a real Prometheus. It must scrape the agent, evaluate all
// alerts, and scrape a discovered service until the service's check is critical.
func TestPrometheusScrapes(t *testing.T) {
	for name, way := range map[string]string{"consul_sd": byCatalog, "dns_sd": byDNS} {
		t.Run(name, func(t *testing.T) { scrapes(t, way) })
	}
}

func scrapes(t *testing.T, way string) {
	harness.Need(t, "prometheus", "promtool")
	if way == byDNS && os.Getuid() != 0 {
		t.Skip("only root may bind port 53, and give Prometheus a resolv.conf of its own")
	}
	a := start(t)
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintln(w, "web_requests_total 7")
	}))
	defer service.Close()
	host, port, err := net.SplitHostPort(strings.TrimPrefix(service.URL, "http://"))
	if err != nil {
		t.Fatal(err)
	}
	a.must(http.MethodPut, "/v1/agent/service/register",
		fmt.Sprintf(`{"Name": "web", "Address": %q, "Port": %s, "Check": {"TTL": "1h", "Status": "passing"}}`, host, port))

	dir := t.TempDir()
	full, err := filepath.Abs(rules)
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(dir, "prometheus.yml")
	if err := os.WriteFile(file, fmt.Appendf(nil, configuration+way, full, a.Addr), 0o600); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.CommandContext(t.Context(), "promtool", "check", "config", file).CombinedOutput(); err != nil {
		if way == byCatalog && bytes.Contains(out, []byte("consul_sd_configs not found")) {
			t.Skip("this Prometheus was built without consul_sd")
		}
		t.Fatalf("promtool check config failed: %v\n%s", err, out)
	}
	resolv := filepath.Join(dir, "resolv.conf")
	if err := os.WriteFile(resolv, []byte("nameserver "+a.Addr+"\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	args := []string{"prometheus", "--config.file=" + file,
		"--storage.tsdb.path=" + filepath.Join(dir, "data"), "--web.listen-address=" + a.Addr + ":9090"}
	if way == byDNS { // in a mount namespace with its own resolv.conf
		args = append([]string{"unshare", "--mount", "sh", "-c", "mount --bind " + resolv + ` /etc/resolv.conf && exec "$@"`, "sh"}, args...)
	}
	harness.Serve(t, exec.Command(args[0], args[1:]...))
	p := prometheus{t, "http://" + a.Addr + ":9090"}

	p.await("a leader among what is scraped", "consul_server_isLeader", "1")
	p.await("the service's own metric", `web_requests_total{job="services"}`, "7")
	p.await("no alert that fires", `count(ALERTS{alertstate="firing"}) or vector(0)`, "0")
	var groups struct {
		Data struct {
			Groups []struct {
				Rules []struct{ Name, Health, LastError string }
			}
		}
	}
	harness.Within(t, patience, "all rules evaluated", func() error {
		if err := p.get("/api/v1/rules", &groups); err != nil {
			return err
		}
		for _, g := range groups.Data.Groups {
			for _, r := range g.Rules {
				if r.Health == "err" {
					t.Fatalf("alert %s: %s", r.Name, r.LastError)
				}
				if r.Health != "ok" {
					return fmt.Errorf("alert %s is %s", r.Name, r.Health)
				}
			}
		}
		return nil
	})
	if len(groups.Data.Groups) < 3 {
		t.Errorf("%d groups of rules", len(groups.Data.Groups))
	}
	a.must(http.MethodPut, "/v1/agent/check/fail/service:web", "")
	p.await("no such target once its check is critical", `count(up{job="services"}) or vector(0)`, "0")
	a.must(http.MethodPut, "/v1/agent/check/pass/service:web", "")
	p.await("the target again", `count(up{job="services"} == 1) or vector(0)`, "1")
}

// prometheus is a client of Prometheus's API.
type prometheus struct {
	t    *testing.T
	base string
}

func (p prometheus) get(path string, into any) error {
	req, err := http.NewRequestWithContext(p.t.Context(), http.MethodGet, p.base+path, nil)
	if err != nil {
		return err
	}
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	return json.NewDecoder(res.Body).Decode(into)
}

// await waits until a query has exactly one result, with the value want.
func (p prometheus) await(what, query, want string) {
	p.t.Helper()
	harness.Within(p.t, patience, what, func() error {
		var answer struct {
			Error string
			Data  struct {
				Result []struct{ Value [2]any }
			}
		}
		if err := p.get("/api/v1/query?query="+url.QueryEscape(query), &answer); err != nil {
			return err
		}
		if r := answer.Data.Result; len(r) != 1 || r[0].Value[1] != want {
			return fmt.Errorf("%s: %+v, want %s", query, answer, want)
		}
		return nil
	})
}

// agent is a consul server process on its own address.
type agent struct {
	*harness.Agent
	t *testing.T
}

func start(t *testing.T, flags ...string) agent {
	t.Helper()
	a := agent{new(harness.Agent), t}
	a.Start(t, append([]string{"-server", "-bootstrap-expect=1", "-data-dir=data", "-dns-port=" + dnsPort()}, flags...)...)
	a.AwaitLeader(t)
	return a
}

// dnsPort returns port 53, which resolvers use, or 8600 if the test does not run as
// root.
func dnsPort() string {
	if os.Getuid() == 0 {
		return "53"
	}
	return "8600"
}

func (a agent) must(method, path, body string) string {
	a.t.Helper()
	text, err := a.Call(a.t.Context(), method, path, body)
	if err != nil {
		a.t.Fatal(err)
	}
	return text
}
