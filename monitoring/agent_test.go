package monitoring

import (
	"bytes"
	"context"
	"net"
	"net/http"
	"os/exec"
	"strings"
	"testing"

	"consul.internal/test/harness"
)

// running is a real agent: libraries report to it as they do to no test inside a process.
type running struct{ harness.Agent }

// run starts a server with everything that shows a metric, and waits for its leader.
func run(t *testing.T) *running {
	t.Helper()
	a := &running{harness.Agent{Dir: t.TempDir()}}
	for _, args := range []string{"tls ca create", "tls cert create -server"} {
		cmd := exec.CommandContext(t.Context(), harness.Binary(t), strings.Fields(args)...)
		cmd.Dir = a.Dir
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("consul %s: %v\n%s", args, err, out)
		}
	}
	a.Start(t, "-server", "-bootstrap-expect=1", "-data-dir=data", "-hcl",
		`telemetry { enable_host_metrics = true }
		 recursors = ["127.0.0.1:9"]
		 snapshots { interval = "1h" }
		 tls { defaults { ca_file = "consul-agent-ca.pem" cert_file = "dc1-server-consul-0.pem" key_file = "dc1-server-consul-0-key.pem" } }
		 encrypt = "5hRVgOTYI8jSI6ruQFRlWJyp6h2PvCPQxmIyXYU3zVQ="`)
	a.AwaitLeader(t)
	return a
}

// use does with the agent what people do, so that it has something to show.
func (a *running) use(t *testing.T) {
	t.Helper()
	for _, r := range [][3]string{
		{http.MethodPut, "/v1/agent/service/register", `{"Name": "web", "Port": 80}`},
		{http.MethodPut, "/v1/catalog/register", `{"Node": "old", "Address": "10.0.0.1"}`},
		{http.MethodPut, "/v1/catalog/deregister", `{"Node": "old"}`},
		{http.MethodGet, "/v1/agent/connect/ca/leaf/web", ""},
		{http.MethodPut, "/v1/drain", `{"Zone": "b", "For": "1h"}`},
		{http.MethodPut, "/v1/kv/a", "b"},
		{http.MethodPut, "/v1/txn", `[{"KV": {"Verb": "get", "Key": "a"}}]`},
		{http.MethodPut, "/v1/txn", `[{"KV": {"Verb": "set", "Key": "a", "Value": "Yg=="}}]`},
		{http.MethodPut, "/v1/session/create", `{"TTL": "10s"}`},
		{http.MethodPut, "/v1/event/fire/deploy", ""},
		{http.MethodPost, "/v1/query", `{"Name": "q", "Service": {"Service": "web"}}`},
		{http.MethodGet, "/v1/query/q/execute", ""},
		{http.MethodGet, "/v1/query/q/explain", ""},
		{http.MethodGet, "/v1/catalog/service/web", ""},
		{http.MethodGet, "/v1/health/service/web?consistent", ""},
	} {
		if _, err := a.Call(t.Context(), r[0], r[1], r[2]); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := a.Call(t.Context(), http.MethodGet, "/v1/query/absent/execute", ""); err == nil {
		t.Fatal("a query that there is not can be executed")
	}
	names := &net.Resolver{PreferGo: true, Dial: func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, net.JoinHostPort(a.Addr, "8600"))
	}}
	harness.Eventually(t, "the service in DNS", func(ctx context.Context) error {
		_, err := names.LookupHost(ctx, "web.service.consul.")
		return err
	})
}

// metric is one name on the page.
type metric struct {
	kind   string
	labels map[string]bool // of any of its lines, but for quantile and le
}

// page reads Prometheus text.
func page(t *testing.T, text string) map[string]metric {
	t.Helper()
	all := map[string]metric{}
	for line := range bytes.Lines([]byte(text)) {
		f := strings.Fields(string(line))
		if len(f) < 2 {
			t.Fatalf("a line of another form: %q", line)
		}
		if f[0] == "#" {
			if f[1] == "TYPE" {
				all[f[2]] = metric{f[3], map[string]bool{}}
			}
			continue
		}
		found, ok := known(all, nameAt(string(line)))
		if !ok {
			t.Fatalf("no TYPE before %q", line)
		}
		for _, l := range labelsAt(string(line)) {
			if l != "quantile" && l != "le" {
				found.labels[l] = true
			}
		}
	}
	return all
}

// known finds what a name in a query stands for: a metric itself, or a part of one.
func known(all map[string]metric, name string) (metric, bool) {
	if m, ok := all[name]; ok {
		return m, true
	}
	for _, suffix := range []string{"_sum", "_count", "_bucket"} {
		base, cut := strings.CutSuffix(name, suffix)
		if m, ok := all[base]; cut && ok && (m.kind == "histogram" || (m.kind == "summary" && suffix != "_bucket")) {
			return m, true
		}
	}
	return metric{}, false
}
