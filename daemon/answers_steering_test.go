package daemon_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/miekg/dns"

	"consul.internal/daemon"
	"consul.internal/dnsserver"
	"consul.internal/model/catalog"
)

// edges uses the agents of sites through their own DNS and HTTP servers, so that the fast path answers repeated queries.
type edges struct {
	*sites
	opened map[*daemon.Daemon]agentEdge
}

type agentEdge struct {
	dns  dnsserver.Direct
	http http.Handler
}

func withEdges(t *testing.T, keys string, hcl func(key string) string, test func(e edges)) {
	withSites(t, keys, hcl, func(s *sites) { test(edges{s, map[*daemon.Daemon]agentEdge{}}) })
}

func (e edges) of(key string) agentEdge {
	e.t.Helper()
	d := e.nodes[key].d
	if _, ok := e.opened[d]; !ok {
		names, api, err := d.Unbound(e.t.Context())
		if err != nil {
			e.t.Fatal(err)
		}
		e.opened[d] = agentEdge{names, api}
	}
	return e.opened[d]
}

// put sends a request that must succeed, and returns the body of the reply.
func (e edges) put(key, path, body string) []byte {
	e.t.Helper()
	r := httptest.NewRequestWithContext(e.t.Context(), http.MethodPut, "http://127.0.0.1"+path, strings.NewReader(body))
	r.RemoteAddr = "127.0.0.1:1"
	r.Header.Set("X-Consul-Token", e.token)
	reply := httptest.NewRecorder()
	e.of(key).http.ServeHTTP(reply, r)
	if reply.Code != http.StatusOK {
		e.t.Fatalf("PUT %s at %s: %d %s", path, key, reply.Code, reply.Body)
	}
	return reply.Body.Bytes()
}

// policy writes a traffic policy; fields is the rest of its JSON.
func (e edges) policy(name, fields string) {
	e.t.Helper()
	e.put("1s1", "/v1/config", fmt.Sprintf(`{"Kind": "traffic-policy", "Name": %q, %s}`, name, fields))
}

// drain starts a drain in a datacenter through an agent, and returns its end.
func (e edges) drain(key, datacenter, body string) time.Time {
	e.t.Helper()
	var d catalog.Drain
	if err := json.Unmarshal(e.put(key, "/v1/drain?dc="+datacenter, body), &d); err != nil {
		e.t.Fatal(err)
	}
	return d.Until
}

// draw asks an agent for a name below "consul" many times, and counts the addresses and the codes other than NOERROR.
func (e edges) draw(key, name string, times int) map[string]int {
	e.t.Helper()
	query, err := new(dns.Msg).SetQuestion(name+".consul.", dns.TypeA).Pack()
	if err != nil {
		e.t.Fatal(err)
	}
	counts := map[string]int{}
	for range times {
		var reply dns.Msg
		packed, _ := e.of(key).dns.Message(query, netip.IPv6Loopback())
		if err := reply.Unpack(packed); err != nil {
			e.t.Fatal(err)
		}
		if reply.Rcode != dns.RcodeSuccess {
			counts[dns.RcodeToString[reply.Rcode]]++
		}
		for _, rr := range reply.Answer {
			counts[rr.(*dns.A).A.String()]++
		}
	}
	return counts
}

// gives checks that 100 answers of each agent have the wanted addresses, and no others.
func (e edges) gives(when, keys, name string, want ...string) {
	e.t.Helper()
	for key := range strings.FieldsSeq(keys) {
		got := e.draw(key, name, 100)
		if len(got) != len(want) || slices.ContainsFunc(want, func(addr string) bool { return got[addr] == 0 }) {
			e.t.Errorf("%s: %s answers %v for %s, want %v", when, key, got, name, want)
		}
	}
}

// TestDrainWithoutPrimary drains dc2 while the primary is down, and lets the drain end at client agents without servers.
func TestDrainWithoutPrimary(t *testing.T) {
	t.Parallel()
	withEdges(t, "1s1 2s1 2c1 2c2 3s1 3c1", func(string) string { return denying(rootToken, true) }, func(e edges) {
		const agents, alone, in2, in3 = "2s1 2c1 2c2 3s1 3c1", "2c1 2c2 3c1", "10.2.0.1", "10.3.0.1"
		e.distance("2", "3", 80*time.Millisecond)
		e.place("2s1", "web", in2)
		e.place("3s1", "web", in3)
		e.policy("web", `"Split": [{"Weight": 1, "Datacenter": "dc2"}, {"Weight": 1, "Datacenter": "dc3"}]`)
		time.Sleep(5 * time.Second)
		e.gives("at first", agents, "web.service", in2, in3)
		e.down("1s1")
		time.Sleep(30 * time.Second)
		e.gives("without the primary", agents, "web.service", in2, in3)

		began := time.Now()
		end := e.drain("3c1", "dc2", `{"WholeDatacenter": true, "For": "2m"}`)
		time.Sleep(time.Until(began.Add(time.Second)))
		e.gives("a second after the command", agents, "web.service", in3)
		e.gives("with its datacenter", agents, "web.service.dc2", in2)

		time.Sleep(time.Minute) // the agents save their names
		for key := range strings.FieldsSeq(alone) {
			e.net.Isolate(e.nodes[key].ip)
		}
		time.Sleep(10 * time.Second)
		e.down("2c2", "3c1")
		e.up("2c2", "3c1")
		time.Sleep(time.Until(end) - 5*time.Second)
		e.gives("cut off", agents, "web.service", in3)
		time.Sleep(time.Until(end) - time.Millisecond)
		e.gives("just before the end", agents, "web.service", in3)
		time.Sleep(time.Until(end))
		e.gives("at the end", agents, "web.service", in2, in3)
	})
}

// TestPolicyReachesSecondary writes and changes a policy in the primary.
func TestPolicyReachesSecondary(t *testing.T) {
	t.Parallel()
	withEdges(t, "1s1 2s1 2c1", func(string) string { return `primary_datacenter = "dc1"` }, func(e edges) {
		e.place("1s1", "web", "10.1.0.1")
		e.place("2s1", "web", "10.2.0.1")
		time.Sleep(time.Second)
		e.gives("without a policy", "2c1", "web.service", "10.2.0.1")
		e.policy("web", `"Split": [{"Weight": 1, "Datacenter": "dc1"}]`)
		time.Sleep(time.Second)
		e.gives("with a policy", "2c1", "web.service", "10.1.0.1")
		e.policy("web", `"Split": [{"Weight": 1, "Datacenter": "dc1"}, {"Weight": 1}]`)
		time.Sleep(time.Second)
		e.gives("with a changed policy", "2c1", "web.service", "10.1.0.1", "10.2.0.1")
	})
}

// TestSteeringNeedsNoNewRight gives the agents a DNS token that may read neither the policy "*" nor the list of drains.
func TestSteeringNeedsNoNewRight(t *testing.T) {
	t.Parallel()
	const token = "00000000-0000-4000-9000-0000000000dd"
	withEdges(t, "1s1 1c1 2s1 2c1", func(string) string { return denying(token, true) }, func(e edges) {
		const rules = `service "web" { policy = "read" }  node_prefix "" { policy = "read" }`
		e.put("1s1", "/v1/acl/policy", fmt.Sprintf(`{"Name": "web", "Rules": %q}`, rules))
		e.put("1s1", "/v1/acl/token", fmt.Sprintf(`{"SecretID": %q, "Policies": [{"Name": "web"}]}`, token))
		e.place("1s1", "web", "10.1.0.1")
		e.place("2s1", "web", "10.2.0.1")
		e.place("2s1", "db", "10.2.0.2")
		time.Sleep(time.Minute) // the agents' token was unknown so far
		e.gives("a service that the token may not read", "2s1 2c1", "db.service", "NXDOMAIN")
		e.drain("2s1", "dc2", `{"WholeDatacenter": true, "For": "1h"}`)
		time.Sleep(time.Second)
		e.gives("drained, with nowhere to go", "2s1 2c1", "web.service", "10.2.0.1")
		e.policy("*", `"Failover": ["dc1", "dc2"]`)
		time.Sleep(time.Second)
		e.gives("with the defaults", "1s1 1c1 2s1 2c1", "web.service", "10.1.0.1")
		e.policy("web", `"Split": [{"Weight": 1, "Datacenter": "dc1"}, {"Weight": 1, "Datacenter": "dc2"}]`)
		time.Sleep(time.Second)
		e.gives("with a drained remote leg", "1s1 1c1", "web.service", "10.1.0.1")
	})
}

// TestWarmupFromRegistration follows the share of an instance that is registered at a client agent.
func TestWarmupFromRegistration(t *testing.T) {
	t.Parallel()
	withEdges(t, "1s1 1c1", nil, func(e edges) {
		const lookups, warm, cold = 4000, "10.1.0.1", "10.1.0.2"
		// The tolerance is six standard deviations, and leaves room for the steps in which the share grows.
		expect := func(when string, percent int) {
			t.Helper()
			for _, key := range []string{"1s1", "1c1"} {
				got := e.draw(key, "web.service", lookups)
				if off := 100*got[cold]/lookups - percent; got[cold] == 0 || got[cold]+got[warm] != lookups || max(off, -off) > 9 {
					t.Errorf("%s: %s answers %v, want %d %% for %s", when, key, got, percent, cold)
				}
			}
		}
		e.policy("web", `"Weighted": true, "Warmup": "100s"`)
		e.place("1s1", "web", warm)
		time.Sleep(2 * time.Minute)
		e.put("1c1", "/v1/agent/service/register", `{"Name": "web", "Address": "`+cold+`", "Check": {"CheckID": "c", "TTL": "1h"}}`)
		time.Sleep(2 * time.Minute)
		e.gives("before its check passes", "1s1 1c1", "web.service", warm)
		for _, round := range []string{"after the registration", "after a failure"} {
			e.put("1c1", "/v1/agent/check/pass/c", "")
			time.Sleep(5 * time.Second)
			expect("5 s "+round, 5)
			time.Sleep(45 * time.Second)
			expect("50 s "+round, 33)
			time.Sleep(50 * time.Second)
			expect("100 s "+round, 50)
			e.put("1c1", "/v1/agent/check/fail/c", "")
			time.Sleep(time.Second)
		}
	})
}
