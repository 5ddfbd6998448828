package api_test

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/consul/api"
	"github.com/miekg/dns"
	"go.uber.org/zap"

	"consul.internal/configs"
	"consul.internal/daemon"
	"consul.internal/test/harness"
	"consul.internal/test/lab"
)

// totals returns the agent's metrics since its start, in Prometheus' text format. The JSON format
// covers only one interval of ten seconds, which may begin or end in the middle of a test.
func totals(t *testing.T, n *lab.Member) string {
	t.Helper()
	_, page := n.Request(t, http.MethodGet, "/v1/agent/metrics?format=prometheus", nil)
	return page
}

// TestTelemetry checks that every part of an agent has metrics, and that the official
// client and Prometheus can read them.
func TestTelemetry(t *testing.T) {
	lab.Bubble(t, func(t *testing.T) {
		cluster, n := lab.StartServer(t, "-dev")
		if err := n.Client.Agent().ServiceRegister(&api.AgentServiceRegistration{Name: "web", Port: 80}); err != nil {
			t.Fatal(err)
		}
		cluster.Eventually(lab.Freshness, "the service in DNS", n.HasRcode("web.service.consul.", dns.TypeA, dns.RcodeSuccess))
		if _, _, err := n.Client.Health().Service("web", "", false, nil); err != nil {
			t.Fatal(err)
		}
		wanted := []string{
			`consul_runtime_num_goroutines \d+`, `consul_server_isLeader 1`, `consul_members_servers\{datacenter="dc1"\} 1`,
			`consul_state_nodes\{datacenter="dc1"\} 1`, `consul_state_services\{datacenter="dc1"\} 2`,
			`consul_state_service_instances\{datacenter="dc1"\} 2`,
			`consul_dns_domain_query_count\{type="A"\} [1-9]`, `consul_dns_responses\{rcode="NOERROR"\} [1-9]`,
			`consul_api_http_count\{method="PUT",path="v1.agent.service.register"\} 1`,
			`consul_api_http\{method="GET",path="v1.health.service._",quantile="0.5"\} \d`,
			`consul_raft_peers 1`, `consul_server_leader_known 1`, `consul_raft_applied_index [1-9]`,
			`consul_autopilot_failure_tolerance 0`, `consul_state_kv_entries\{datacenter="dc1"\} 0`,
			`consul_rpc_server_call_count\{method="Catalog.Register",request_type="write",rpc_type="internal",errored="false",leader="true"\} [1-9]`, `process_open_fds [1-9]`,
			`consul_catalog_register_count [1-9]`, `consul_health_service_query\{service="web"\} 1`,
			`consul_version\{version="[^"]+",pre_release="[^"]*"\} 1`,
		}
		var page string
		cluster.Eventually(lab.Freshness, "metrics of every part", func() error {
			page = totals(t, n)
			for _, w := range wanted {
				if !regexp.MustCompile(`(?m)^` + w).MatchString(page) {
					return fmt.Errorf("no line matches %s", w)
				}
			}
			return nil
		})
		if dup := repeated(page); dup != "" {
			t.Errorf("twice on the page: %s", dup)
		}
		info, err := n.Client.Agent().Metrics()
		if err != nil || info.Timestamp == "" || len(info.Gauges) == 0 || !strings.HasPrefix(info.Gauges[0].Name, "consul.") {
			t.Errorf("the client reads %+v, %v", info, err)
		}
		host, err := n.Client.Agent().Host()
		if err != nil || host["Memory"] == nil || host["Errors"] != nil {
			t.Errorf("host: %v, %v", host, err)
		}
		if _, err := n.Client.Agent().UpdateDefaultACLToken("x", nil); err == nil ||
			!strings.Contains(err.Error(), "401 (ACL support disabled)") {
			t.Errorf("token: %v", err)
		}
	})
}

// TestCollectors checks that statsd, DogStatsD and statsite servers receive the agent's
// metrics with names, values, tags and the host name.
// It runs in real time, because the agent dials collectors through the kernel.
func TestCollectors(t *testing.T) {
	udp := func() net.PacketConn {
		l, err := net.ListenPacket("udp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { l.Close() })
		return l
	}
	statsd, dog := udp(), udp()
	site, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { site.Close() })
	n := lab.StartReal(t, harness.Loopback(t), "-dev", "-hcl", fmt.Sprintf(
		`telemetry { statsd_address = %q dogstatsd_addr = %q dogstatsd_tags = ["env:test"] statsite_address = %q
			enable_host_metrics = true prefix_filter = ["-consul.rpc"] }`,
		statsd.LocalAddr(), dog.LocalAddr(), site.Addr()))
	if err := n.Client.Agent().ServiceRegister(&api.AgentServiceRegistration{Name: "web", Port: 80}); err != nil {
		t.Fatal(err)
	}
	host, err := os.Hostname()
	if err != nil {
		t.Fatal(err)
	}
	h := regexp.QuoteMeta(host)
	packets := func(l net.PacketConn) func() (string, error) {
		b := make([]byte, 65536)
		return func() (string, error) {
			size, _, err := l.ReadFrom(b)
			return string(b[:size]), err
		}
	}
	streams := func() (string, error) { // the agent opens a connection for each interval
		conn, err := site.Accept()
		if err != nil {
			return "", err
		}
		defer conn.Close()
		text, err := io.ReadAll(conn)
		return string(text), err
	}
	for name, v := range map[string]struct {
		next func() (string, error)
		want []string
	}{
		"statsd": {packets(statsd),
			[]string{`consul\.` + h + `\.members\.servers\.dc1:1\|g`, `consul\.` + h + `\.host\.memory\.total:\d+\|g`,
				`consul\.api\.http\.PUT\.v1\.agent\.service\.register:[0-9.]+\|ms`}},
		"statsite": {streams, []string{`consul\.` + h + `\.members\.servers\.dc1:1\|g`}},
		"dogstatsd": {packets(dog),
			[]string{`consul\.members\.servers:1\|g\|#env:test,datacenter:dc1`,
				`consul\.api\.http:[0-9.]+\|ms\|#env:test,method:PUT,path:v1\.agent\.service\.register`}},
	} {
		t.Run(name, func(t *testing.T) {
			all := ""
			for len(v.want) > 0 {
				text, err := v.next()
				if err != nil {
					t.Fatalf("%v before %q came; all was\n%s", err, v.want, all)
				}
				all += text
				v.want = slices.DeleteFunc(v.want, func(w string) bool { return regexp.MustCompile(`(?m)^` + w + `$`).MatchString(all) })
			}
			if strings.Contains(all, "consul.rpc") {
				t.Errorf("a filtered metric was sent:\n%s", all)
			}
		})
	}
}

// TestCollectorThatMustBeThere checks that an unreachable statsite server prevents the
// start only if retry_failed_connection is false.
// It runs in real time, because the agent dials collectors through the kernel.
func TestCollectorThatMustBeThere(t *testing.T) {
	dead := "127.0.0.1:" + harness.Port(t)
	for _, must := range []bool{true, false} {
		addr := harness.Loopback(t)
		settings, _, err := configs.Load([]string{"-dev", "-bind=" + addr, "-client=" + addr, "-hcl",
			fmt.Sprintf(`telemetry { statsite_address = %q retry_failed_connection = %v }`, dead, !must)}, configs.SystemHost())
		if err != nil {
			t.Fatal(err)
		}
		d, err := daemon.New(settings, daemon.Options{Logger: zap.NewNop()})
		if err != nil {
			t.Fatal(err)
		}
		err = d.Open(t.Context())
		if must != (err != nil) || (err != nil && !strings.Contains(err.Error(), "statsite at "+dead+" cannot be reached")) {
			t.Errorf("must %v: %v", must, err)
		}
		if err := d.Close(); err != nil {
			t.Error(err)
		}
	}
}

// TestProfileAndMetricsPermissions checks the permissions for profiles and metrics.
// Without ACLs profiles need enable_debug. With ACLs profiles need operator permission,
// and metrics permission to read the agent.
func TestProfileAndMetricsPermissions(t *testing.T) {
	lab.Bubble(t, func(t *testing.T) {
		const secret = "3c0cc3ce-a1a2-4f6b-a3a5-0a0c0b8ca5b1"
		status := func(n *lab.Member, path, token string) int {
			code, _ := n.Send(token, "GET "+path)
			return code
		}
		cluster, open := lab.StartServer(t, "-dev", "-hcl", `enable_debug = true`)
		if got := status(open, "/debug/pprof/cmdline", ""); got != http.StatusOK {
			t.Errorf("with enable_debug: %d", got)
		}
		n := cluster.Launch("guarded", secret, "-dev", "-hcl",
			`acl { enabled = true default_policy = "deny" tokens { initial_management = "`+secret+`" } }`)
		n.AwaitReady()
		if got := status(n, "/v1/agent/metrics", secret); got != http.StatusOK {
			t.Errorf("metrics for an operator: %d", got)
		}
		for path, want := range map[string]int{
			"/debug/pprof/cmdline": http.StatusForbidden, "/v1/agent/metrics": http.StatusForbidden,
			"/v1/agent/metrics?format=prometheus": http.StatusForbidden,
			"/v1/agent/monitor?loglevel=info":     http.StatusForbidden,
		} {
			if got := status(n, path, ""); got != want {
				t.Errorf("%s without a token: %d", path, got)
			}
		}
		if got := status(n, "/debug/pprof/cmdline", secret); got != http.StatusOK {
			t.Errorf("profiles for an operator: %d", got)
		}
	})
}

// repeated returns a series that occurs twice on the page, or "".
func repeated(page string) string {
	seen := map[string]bool{}
	for line := range strings.Lines(page) {
		name, _, _ := strings.Cut(line, " ")
		if name == "#" {
			name = line
		}
		if seen[name] {
			return line
		}
		seen[name] = true
	}
	return ""
}
