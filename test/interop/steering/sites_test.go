//go:build interop

package steering

import (
	"context"
	"fmt"
	"math"
	"net"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/miekg/dns"

	"consul.internal/test/harness"
	"consul.internal/test/interop/lab"
)

const (
	lookups = 10_000
	// The addresses of the forwarders.
	dnsmasq = "10.99.0.1"
	unbound = "10.99.0.2"
)

// site is a datacenter with one server, and a client agent in zone a. Both answer DNS on port 53.
type site struct{ server, client *harness.Agent }

// startSites makes 10.99.0.0/16 local, and starts the datacenters dc1, dc2 and so on. The first is the primary.
func startSites(t *testing.T, n int) (sites []site) {
	harness.Need(t, "ip")
	links, err := net.Interfaces()
	if err != nil || slices.ContainsFunc(links, func(l net.Interface) bool { return l.Flags&(net.FlagUp|net.FlagLoopback) == net.FlagUp }) {
		harness.Unavailable(t, "the test adds addresses, so it needs its own network namespace: run make interop-steering")
	}
	add := func(address string) string {
		if out, err := exec.Command("ip", "address", "replace", address+"/16", "dev", "lo").CombinedOutput(); err != nil {
			t.Fatalf("ip address: %v: %s", err, out)
		}
		return address
	}
	add(dnsmasq)
	add(unbound)
	for i := 1; i <= n; i++ {
		s := site{&harness.Agent{Addr: add(fmt.Sprintf("10.99.%d.1", i))}, &harness.Agent{Addr: add(fmt.Sprintf("10.99.%d.2", i))}}
		flags := []string{fmt.Sprint("-datacenter=dc", i), "-data-dir=data", "-dns-port=53", `-hcl=primary_datacenter = "dc1"`}
		// On a quick machine, the lookups of one name exceed response_rate_limit.
		flags = append(flags, `-hcl=dns_config { limit_exempt = ["10.99.0.0/16"] }`)
		s.server.Start(t, append(flags, "-server", "-bootstrap", "-node=server", "-retry-join-wan=10.99.1.1")...)
		s.server.AwaitLeader(t)
		s.client.Start(t, append(flags, "-node=client", "-retry-join="+s.server.Addr, `-hcl=locality { zone = "a" }`)...)
		s.client.AwaitLeader(t)
		sites = append(sites, s)
	}
	return sites
}

// register adds an instance at the client agent. Its check has the instance's address as its ID.
func (s site) register(t *testing.T, service, address, zone string, weight int) {
	t.Helper()
	lab.Put(t, s.client, "/v1/agent/service/register", fmt.Sprintf(`{"Name": %[1]q, "ID": "%[1]s-%[2]s", "Address": %[2]q, "Port": 80,
		"Locality": {"Zone": %[3]q}, "Weights": {"Passing": %[4]d, "Warning": 1},
		"Check": {"CheckID": %[2]q, "TTL": "1h", "Status": "passing"}}`, service, address, zone, weight))
}

// ask returns the sorted addresses that an agent answers to a client. The client's address may be nil.
func ask(ctx context.Context, a *harness.Agent, from net.IP, name string) (string, error) {
	c := dns.Client{Dialer: &net.Dialer{LocalAddr: &net.UDPAddr{IP: from}}}
	r, _, err := c.ExchangeContext(ctx, new(dns.Msg).SetQuestion(name+".", dns.TypeA), a.Addr+":53")
	if err != nil {
		return "", err
	}
	var addresses []string
	for _, rr := range r.Answer {
		addresses = append(addresses, dns.Field(rr, 1))
	}
	slices.Sort(addresses)
	return strings.Join(addresses, " "), nil
}

// await waits until an agent gives an answer.
func await(t *testing.T, a *harness.Agent, name, want string) {
	t.Helper()
	harness.Eventually(t, name+" at "+a.Addr, func(ctx context.Context) error {
		got, err := ask(ctx, a, nil, name)
		if err == nil && got != want {
			err = fmt.Errorf("%q, want %q", got, want)
		}
		return err
	})
}

// askOften returns the answers of an agent to many lookups.
func askOften(t *testing.T, a *harness.Agent, name string) (answers []string) {
	for range lookups {
		answer, err := ask(t.Context(), a, nil, name)
		lab.Must(t, err)
		answers = append(answers, answer)
	}
	return answers
}

// wantShare checks that the share of the answers which begin with a prefix is within 2 points.
func wantShare(t *testing.T, what string, answers []string, prefix string, want float64) {
	t.Helper()
	n := 0
	for _, a := range answers {
		if !strings.HasPrefix(a, "10.") {
			t.Fatalf("%s: the answer %q has no address", what, a)
		}
		if strings.HasPrefix(a, prefix) {
			n++
		}
	}
	got := 100 * float64(n) / lookups
	if t.Logf("%s: %.1f %% of %d lookups", what, got, len(answers)); len(answers) != lookups || math.Abs(got-want) > 2 {
		t.Errorf("want %v %% of %d", want, lookups)
	}
}
