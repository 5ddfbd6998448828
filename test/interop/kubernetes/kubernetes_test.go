//go:build interop

// Package kubernetes runs consul-kubernetes between real API servers and real agents. make interop-kubernetes starts it.
package kubernetes

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"
	"github.com/miekg/dns"

	"consul.internal/test/harness"
	"consul.internal/test/interop/lab"
)

// answer waits until an agent answers with these sorted addresses, followed by "stale" if the answer has that mark. It returns
// how long that took.
func answer(t *testing.T, a *harness.Agent, service, want string) time.Duration {
	t.Helper()
	began := time.Now()
	harness.Eventually(t, service+" = "+want, func(ctx context.Context) error {
		if got := lookup(ctx, a, service); got != want {
			return fmt.Errorf("it is %q", got)
		}
		return nil
	})
	return time.Since(began).Round(time.Millisecond)
}

func lookup(ctx context.Context, a *harness.Agent, service string) string {
	query := new(dns.Msg).SetQuestion(service+".service.consul.", dns.TypeA).SetEdns0(4096, false)
	reply, err := dns.ExchangeContext(ctx, query, a.Addr+":8600")
	if err != nil {
		return err.Error()
	}
	var words []string
	for _, rr := range reply.Answer {
		words = append(words, dns.Field(rr, 1))
	}
	slices.Sort(words)
	for _, o := range reply.IsEdns0().Option {
		if e, ok := o.(*dns.EDNS0_EDE); ok && e.InfoCode == dns.ExtendedErrorCodeStaleAnswer {
			words = append(words, "stale")
		}
	}
	return strings.Join(words, " ")
}

// lastIndex returns the index of the last entry in the Raft log.
func lastIndex(t *testing.T, d *lab.Datacenter) string {
	self, err := d.API.Agent().Self()
	lab.Must(t, err)
	return self["Stats"]["raft"].(map[string]any)["last_log_index"].(string)
}

// newDatacenter starts a server without ACLs that writes nothing by itself.
func newDatacenter(t *testing.T) *lab.Datacenter {
	d := &lab.Datacenter{Server: new(harness.Agent)}
	d.Server.Start(t, "-server", "-bootstrap", "-node=server", "-data-dir=data", "-hcl=disable_coordinates = true")
	d.Server.AwaitLeader(t)
	var err error
	d.API, err = api.NewClient(&api.Config{Address: d.Server.Addr + ":8500"})
	lab.Must(t, err)
	return d
}

// compared waits until the copy that listens on a port has finished another comparison, and returns its writes since its start.
func compared(t *testing.T, port string) (writes int) {
	t.Helper()
	began := time.Now()
	harness.Eventually(t, "a comparison", func(context.Context) error {
		resp, err := (&http.Client{Timeout: time.Minute}).Get("http://127.0.0.1:" + port + "/health")
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		var s struct {
			Compared         time.Time
			Written, Removed int
		}
		if err := json.NewDecoder(resp.Body).Decode(&s); err != nil || s.Compared.Before(began) {
			return fmt.Errorf("%+v, %v", s, err)
		}
		writes = s.Written + s.Removed
		return nil
	})
	return writes
}

// TestScale has 1,000 services with 10,000 endpoints.
func TestScale(t *testing.T) {
	c := newCluster(t, "6443")
	for s := range 1000 {
		var endpoints []string
		for e := range 10 {
			endpoints = append(endpoints, fmt.Sprintf("10.%d.%d.%d zone: z%d, conditions: {ready: true}", 1+s/250, s%250, 1+e, e%3))
		}
		c.service(t, fmt.Sprint("s", s), `consul.hashicorp.com/service-tags: "a,b", consul.hashicorp.com/service-meta-team: shop`, "")
		c.endpoints(t, fmt.Sprint("s", s), endpoints...)
	}
	c.service(t, "web", "", "")
	c.endpoints(t, "web", "10.9.0.1")
	d := newDatacenter(t)
	began := time.Now()
	first := c.sync(t, d.Server, "", "-listen=127.0.0.1:8081")
	compared(t, "8081")
	t.Logf("an empty catalog is filled after %v", time.Since(began).Round(time.Millisecond))
	peak := 0
	answer(t, d.Server, "web", "10.9.0.1")
	if checks, _, err := d.API.Health().Node("k8s-sync", nil); len(checks) != 10001 {
		t.Fatalf("the catalog has %d checks: %v", len(checks), err)
	}

	for _, signal := range []syscall.Signal{syscall.SIGTERM, syscall.SIGKILL} {
		index := lastIndex(t, d)
		peak = max(peak, peakMB(t, first))
		first.Stop(t, signal)
		began = time.Now()
		first = c.sync(t, d.Server, "", "-listen=127.0.0.1:8081")
		compared(t, "8081")
		t.Logf("restart after %q: current after %v", signal, time.Since(began).Round(time.Millisecond))
		writes := compared(t, "8081")
		if now := lastIndex(t, d); writes != 0 || now != index {
			t.Errorf("%d writes; the Raft index has gone from %s to %s", writes, index, now)
		}
	}

	// The changes go on for more than a minute, so some meet the periodic reading of the whole node.
	client := d.Join(t, "client")
	answer(t, &client.Agent, "web", "10.9.0.1")
	var delays []time.Duration
	for began = time.Now(); time.Since(began) < 70*time.Second; {
		address := fmt.Sprintf("10.9.%d.%d", 1+len(delays)/250, 1+len(delays)%250)
		c.endpoints(t, "web", address)
		delays = append(delays, answer(t, &client.Agent, "web", address))
	}
	slices.Sort(delays)
	peak = max(peak, peakMB(t, first))
	t.Logf("%d changes are in a client agent's DNS after %v (median), at most %v; peak memory %d MB",
		len(delays), delays[len(delays)/2], delays[len(delays)-1], peak)
	if delays[len(delays)-1] > time.Second || peak > 150 {
		t.Error("the limits are 1s and 150 MB")
	}
}

// TestServices has each kind of service, and those that cannot be registered.
func TestServices(t *testing.T) {
	c := newCluster(t, "6443")
	c.apply(t, "/api/v1/nodes/n1", `{apiVersion: v1, kind: Node, metadata: {name: n1, labels: {topology.kubernetes.io/region: eu}}}`)
	c.apply(t, "/api/v1/nodes/n1/status",
		`{apiVersion: v1, kind: Node, metadata: {name: n1}, status: {addresses: [{type: InternalIP, address: 10.0.0.1}]}}`)
	for name, spec := range map[string]string{
		"web": "", "headless": "clusterIP: None", "nodes": "type: NodePort", "balanced": "type: LoadBalancer", "secret": "",
	} {
		c.service(t, name, "", spec)
		c.endpoints(t, name, "10.1.0.1 nodeName: n1, zone: a", "10.1.0.2 conditions: {ready: false}", "10.1.0.3 conditions: {terminating: true}")
	}
	c.apply(t, "/api/v1/namespaces/default/services/balanced/status",
		`{apiVersion: v1, kind: Service, metadata: {name: balanced}, status: {loadBalancer: {ingress: [{ip: 192.0.2.7}]}}}`)
	lab.Both(t, func(t *testing.T, d *lab.Datacenter) {
		c.service(t, "headless", "", "clusterIP: None")
		token := d.Token(t, "sync", `node "k8s-sync" { policy = "write" }
			service_prefix "" { policy = "write" } service "secret" { policy = "deny" }`)
		p := c.sync(t, d.Server, token, "-listen=127.0.0.1:8081")
		defer p.Stop(t, syscall.SIGTERM)
		all := func() {
			for name, want := range map[string]string{"web": "10.1.0.1", "headless": "10.1.0.1", "nodes": "10.0.0.1", "balanced": "192.0.2.7"} {
				answer(t, d.Server, name, want)
			}
		}
		all()
		ports, err := lab.Ports(t.Context(), d.Server, "web.service.admin.port.consul")
		if err != nil || !slices.Equal(ports, []int{9090}) {
			t.Errorf("the port admin is %v, %v", ports, err)
		}
		web, _, err := d.API.Health().Service("web", "k8s", false, nil)
		if err != nil || len(web) != 2 || *web[0].Service.Locality != (api.Locality{Region: "eu", Zone: "a"}) {
			t.Errorf("health of web = %v, %v; want 2 instances, the first in region eu and zone a", web, err)
		}
		_, err = d.API.Catalog().Deregister(&api.CatalogDeregistration{Node: "k8s-sync"}, nil)
		lab.Must(t, err)
		all()

		c.service(t, "headless", "consul.hashicorp.com/service-port: none", "clusterIP: None")
		want := []string{"service default/headless"}
		if d.Root != "" {
			want = []string{`lacks permission 'service:write' on \"secret\"`, want[0]}
		}
		harness.Await(t, "the warning", func() bool { return strings.Contains(p.Output(t), "default/headless") })
		compared(t, "8081")
		compared(t, "8081")
		if got := warnings(t, p); !slices.EqualFunc(got, want, strings.Contains) {
			t.Errorf("warnings %q, want %q", got, want)
		}
		all()

		refused := c.sync(t, d.Server, d.Root, "-consul-node-name=server")
		p.Stop(t, syscall.SIGTERM)
		harness.Await(t, "the refusal", func() bool { return strings.Contains(refused.Output(t), "node server belongs to an agent") })
		refused.Stop(t, syscall.SIGTERM)
	})
}

// TestOutages has two clusters that feed one service. The first has two copies of the program.
func TestOutages(t *testing.T) {
	const both = "10.1.0.1 10.2.0.1"
	east, west := newCluster(t, "6443"), newCluster(t, "7443")
	for address, c := range map[string]*cluster{"10.1.0.1": east, "10.2.0.1": west} {
		c.service(t, "web", "", "")
		c.endpoints(t, "web", address)
	}
	d := newDatacenter(t)
	at := new(harness.Agent)
	at.Start(t, "-node=client", "-data-dir=data", "-retry-join="+d.Server.Addr, "-hcl=disable_coordinates = true")
	at.AwaitLeader(t)
	inEast := func(port string) *harness.Process {
		return east.sync(t, at, "", "-consul-node-name=east", "-critical-after=40s", "-listen=127.0.0.1:"+port)
	}
	stays := func(want string, d time.Duration) {
		t.Helper()
		began := time.Now()
		harness.Await(t, "the end of the period", func() bool {
			if got := lookup(t.Context(), at, "web"); got != want {
				t.Fatalf("after %v the answer is %q, want %q", time.Since(began), got, want)
			}
			return time.Since(began) > d
		})
	}
	first := inEast("8081")
	compared(t, "8081")
	second := inEast("8082")
	west.sync(t, at, "", "-consul-node-name=west")
	answer(t, at, "web", both)
	stays(both, 5*time.Second)

	index, began := lastIndex(t, d), time.Now()
	first.Stop(t, syscall.SIGKILL)
	compared(t, "8082")
	t.Logf("the second copy has taken over after %v", time.Since(began).Round(time.Millisecond))
	stays(both, 35*time.Second-time.Since(began))
	if now := lastIndex(t, d); now != index {
		t.Errorf("the Raft index has gone from %s to %s", index, now)
	}

	lab.Must(t, east.server.Cmd.Process.Signal(syscall.SIGSTOP))
	t.Logf("the API server hangs: stale after %v", answer(t, at, "web", both+" stale"))
	stays(both+" stale", 30*time.Second)
	if lines := warnings(t, second); len(lines) != 1 {
		t.Errorf("warnings %q", lines)
	}
	east.server.Stop(t, syscall.SIGKILL)
	east.startServer(t)
	t.Logf("the API server is back: current after %v", answer(t, at, "web", both))

	// Another cluster with the same node name must neither take the node nor keep it alive.
	west.kubectl.Insist(t, "-n", "consul-kubernetes", "create", "rolebinding", "admin", "--clusterrole=cluster-admin",
		"--serviceaccount=consul-kubernetes:consul-kubernetes")
	west.apply(t, "/apis/coordination.k8s.io/v1/namespaces/consul-kubernetes/leases/other",
		"{apiVersion: coordination.k8s.io/v1, kind: Lease, metadata: {name: other}}")
	other := west.sync(t, at, "", "-consul-node-name=east", "-lease=consul-kubernetes/other")
	harness.Await(t, "the refusal", func() bool { return strings.Contains(other.Output(t), "belongs to another Kubernetes cluster") })
	second.Stop(t, syscall.SIGKILL)
	stale := answer(t, at, "web", both+" stale")
	t.Logf("all copies are dead: stale after %v, critical after %v", stale, stale+answer(t, at, "web", "10.2.0.1"))
	out, _ := lab.Program{Path: harness.Binary(t)}.Try(t.Context(), "doctor", "-http-addr="+at.Addr+":8500") // it finds a fault
	if !strings.Contains(out, "cluster east are critical") || !strings.Contains(out, "cluster west is up to date") {
		t.Errorf("doctor: %s", out)
	}
	inEast("8081")
	t.Logf("a new copy: current after %v", answer(t, at, "web", both))
}
