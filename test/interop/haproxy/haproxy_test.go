//go:build interop

package haproxy

import (
	"context"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"consul.internal/test/harness"
	"consul.internal/test/interop/lab"
)

const (
	instances = 120
	// host is the address of the agent, and the one that HAProxy asks from. Instances are in 10.99.1.0/24.
	host = "10.99.0.1"

	management = "6f0f7a3e-52c1-4d0b-9a55-0c1d3b7e8a01"
	dnsToken   = "6f0f7a3e-52c1-4d0b-9a55-0c1d3b7e8a02"
)

// config has the lines of docs/guides/integrations.md, after those that the test needs. The argument is the socket's path.
const config = `
global
  stats socket %[1]s
defaults
  mode http
  timeout connect 5s
  timeout client 30s
  timeout server 30s
frontend web
  bind ` + host + `:80
  default_backend web

resolvers consul
  nameserver agent ` + host + `:8600
  accepted_payload_size 8192

backend web
  balance roundrobin
  server-template web 120 _web._tcp.service.consul resolvers consul resolve-prefer ipv4 init-addr none check
`

// TestServerTemplate checks that all instances come up, stay up and get requests, and that HAProxy follows a check.
func TestServerTemplate(t *testing.T) {
	network(t)
	for name, acls := range map[string]bool{"without ACLs": false, "with ACLs": true} {
		t.Run(name, func(t *testing.T) {
			agent := startAgent(t, acls, "")
			p := startProxy(t)
			p.await(t, addresses())
			p.awaitAnswers(t, 15)
			if log := p.Output(t); strings.Contains(log, "DOWN") {
				t.Fatalf("a server went down while all instances were healthy:\n%s", log)
			}
			p.reaches(t, addresses())

			lab.Put(t, agent, "/v1/agent/check/fail/web-0", "")
			p.await(t, addresses()[1:])
			p.reaches(t, addresses()[1:])
			lab.Put(t, agent, "/v1/agent/check/pass/web-0", "")
			p.await(t, addresses())
			p.reaches(t, addresses())
			if log := p.Output(t); strings.Count(log, "DOWN") != 1 {
				t.Errorf("want one server to have gone down:\n%s", log)
			}
		})
	}
}

// TestShares checks that HAProxy follows the SRV weights of a traffic policy.
func TestShares(t *testing.T) {
	network(t)
	agent := startAgent(t, true, "")
	lab.Put(t, agent, "/v1/config", `{"Kind": "service-resolver", "Name": "web", "Subsets": {
		"stable": {"Filter": "Service.ID == \"web-0\" or Service.ID == \"web-1\""}, "canary": {"Filter": "Service.ID == \"web-2\""}}}`)
	lab.Put(t, agent, "/v1/config", `{"Kind": "traffic-policy", "Name": "web",
		"Split": [{"Weight": 90, "ServiceSubset": "stable"}, {"Weight": 10, "ServiceSubset": "canary"}]}`)
	p := startProxy(t)
	p.await(t, addresses()[:3])
	const requests = 10_000
	got := p.request(t, requests)
	canary := 100 * float64(len(got)-slices.Index(got, addresses()[2])) / requests
	if t.Logf("the canary got %.1f %% of the requests", canary); canary < 8 || canary > 12 {
		t.Error("want 10 %")
	}
}

// TestLimited checks that the agent's log names a HAProxy that max_udp_size applies to.
func TestLimited(t *testing.T) {
	network(t)
	agent := startAgent(t, false, `dns_config { limit_exempt = ["127.0.0.1"] }`)
	startProxy(t)
	line := regexp.MustCompile(`max_udp_size.*` + regexp.QuoteMeta(host))
	harness.Await(t, "a warning that names the client", func() bool { return line.MatchString(agent.Output(t)) })
}

// addresses returns the addresses of the instances, sorted as text.
func addresses() (all []string) {
	for i := range instances {
		all = append(all, fmt.Sprintf("10.99.1.%d:8080", 100+i))
	}
	return all
}

// network makes 10.99.0.0/16 local, and serves every instance. An instance answers with its address.
func network(t *testing.T) {
	harness.Need(t, "haproxy", "ip")
	links, err := net.Interfaces()
	if err != nil || slices.ContainsFunc(links, func(l net.Interface) bool { return l.Flags&(net.FlagUp|net.FlagLoopback) == net.FlagUp }) {
		harness.Unavailable(t, "the test adds addresses, so it needs its own network namespace: run make interop-haproxy")
	}
	if out, err := exec.Command("ip", "address", "replace", host+"/16", "dev", "lo").CombinedOutput(); err != nil {
		t.Fatalf("ip address: %v: %s", err, out)
	}
	l, err := net.Listen("tcp4", ":8080")
	if err != nil {
		t.Fatal(err)
	}
	s := &httptest.Server{Listener: l, Config: &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, r.Context().Value(http.LocalAddrContextKey))
	})}}
	s.Start()
	t.Cleanup(s.Close)
}

// startAgent starts a server with the instances. With ACLs, DNS has a token that may read only what it needs.
func startAgent(t *testing.T, acls bool, hcl string) *harness.Agent {
	if acls {
		hcl += fmt.Sprintf(`acl {
  enabled        = true
  default_policy = "deny"
  tokens { initial_management = %[1]q  agent = %[1]q  dns = %[2]q }
}`, management, dnsToken)
	}
	a := &harness.Agent{Addr: host, Token: management}
	a.Start(t, "-server", "-bootstrap-expect=1", "-node=n1", "-data-dir=data", "-hcl="+hcl)
	a.AwaitLeader(t)
	if acls {
		lab.Put(t, a, "/v1/acl/policy",
			`{"Name": "dns", "Rules": "service \"web\" { policy = \"read\" } node_prefix \"\" { policy = \"read\" }"}`)
		lab.Put(t, a, "/v1/acl/token", fmt.Sprintf(`{"SecretID": %q, "Policies": [{"Name": "dns"}]}`, dnsToken))
	}
	for i, addr := range addresses() {
		ip, port, _ := strings.Cut(addr, ":")
		lab.Put(t, a, "/v1/agent/service/register", fmt.Sprintf(`{"Name": "web", "ID": "web-%[1]d", "Address": %[2]q, "Port": %[3]s,
			"Check": {"CheckID": "web-%[1]d", "TTL": "1h", "Status": "passing"}}`, i, ip, port))
	}
	return a
}

// proxy is a running HAProxy.
type proxy struct {
	harness.Process
	socket string
}

func startProxy(t *testing.T) *proxy {
	p := &proxy{socket: filepath.Join(t.TempDir(), "sock")}
	p.Start(t, exec.Command("haproxy", "-db", "-f", lab.File(t, "haproxy.cfg", fmt.Sprintf(config, p.socket))))
	return p
}

// command returns the output of a command on HAProxy's socket.
func (p *proxy) command(line string) (string, error) {
	c, err := net.Dial("unix", p.socket)
	if err != nil {
		return "", err
	}
	defer c.Close()
	_, sent := fmt.Fprintln(c, line)
	out, err := io.ReadAll(c)
	return string(out), errors.Join(sent, err)
}

// await waits until exactly the servers with these addresses are up.
func (p *proxy) await(t *testing.T, want []string) {
	t.Helper()
	harness.Eventually(t, fmt.Sprint(len(want), " servers"), func(context.Context) error {
		out, err := p.command("show stat")
		if err != nil {
			return err
		}
		rows, err := csv.NewReader(strings.NewReader(out)).ReadAll()
		if err != nil || len(rows) == 0 {
			return fmt.Errorf("show stat printed %q: %v", out, err)
		}
		status, addr := slices.Index(rows[0], "status"), slices.Index(rows[0], "addr")
		var up []string
		for _, row := range rows[1:] {
			if row[status] == "UP" && row[addr] != "" {
				up = append(up, row[addr])
			}
		}
		if slices.Sort(up); !slices.Equal(up, want) {
			return fmt.Errorf("%d are up: %v", len(up), up)
		}
		return nil
	})
}

// awaitAnswers waits until HAProxy has accepted n more DNS answers.
func (p *proxy) awaitAnswers(t *testing.T, n int) {
	t.Helper()
	counter, first := regexp.MustCompile(`\svalid:\s+(\d+)`), -1
	harness.Eventually(t, "more DNS answers", func(context.Context) error {
		out, err := p.command("show resolvers")
		found := counter.FindStringSubmatch(out)
		if found == nil {
			return fmt.Errorf("show resolvers printed %q: %v", out, err)
		}
		valid, _ := strconv.Atoi(found[1]) // digits
		if first < 0 {
			first = valid
		}
		if valid < first+n {
			return fmt.Errorf("%d of %d", valid-first, n)
		}
		return nil
	})
}

// reaches checks that requests through HAProxy reach all of these instances, and no other.
func (p *proxy) reaches(t *testing.T, want []string) {
	t.Helper()
	if got := slices.Compact(p.request(t, 3*instances)); !slices.Equal(got, want) {
		t.Fatalf("requests reached %d instances, want %d: %q", len(got), len(want), got)
	}
}

// request sends n requests through HAProxy, and returns the instance of each, sorted.
func (p *proxy) request(t *testing.T, n int) (got []string) {
	t.Helper()
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	for range n {
		res, err := client.Get("http://" + host)
		if err != nil {
			t.Fatal(err)
		}
		body, err := io.ReadAll(res.Body)
		if err := errors.Join(err, res.Body.Close()); err != nil {
			t.Fatal(err)
		}
		got = append(got, string(body))
	}
	slices.Sort(got)
	return got
}
