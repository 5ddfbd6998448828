package answers_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/miekg/dns"

	"consul.internal/model/catalog"
	"consul.internal/test/lab"
)

// put sends a request that must succeed, and returns the body of the reply.
func put(e *lab.Sites, key, path, body string) []byte {
	e.T.Helper()
	status, reply := e.Nodes[key].Send(e.Token, "PUT "+path+" "+body)
	if status != http.StatusOK {
		e.T.Fatalf("PUT %s at %s: %d %s", path, key, status, reply)
	}
	return []byte(reply)
}

// policy writes a traffic policy; fields is the rest of its JSON.
func policy(e *lab.Sites, name, fields string) {
	e.T.Helper()
	put(e, "1s1", "/v1/config", fmt.Sprintf(`{"Kind": "traffic-policy", "Name": %q, %s}`, name, fields))
}

// drain starts a drain in a datacenter through an agent, and returns its end.
func drain(e *lab.Sites, key, datacenter, body string) time.Time {
	e.T.Helper()
	var d catalog.Drain
	if err := json.Unmarshal(put(e, key, "/v1/drain?dc="+datacenter, body), &d); err != nil {
		e.T.Fatal(err)
	}
	return d.Until
}

// draw asks an agent for a name below "consul" many times, and counts the addresses and the codes other than NOERROR.
func draw(e *lab.Sites, key, name string, times int) map[string]int {
	e.T.Helper()
	counts := map[string]int{}
	for range times {
		reply := e.Nodes[key].Dig(name+".consul.", dns.TypeA)
		if reply.Rcode != dns.RcodeSuccess {
			counts[dns.RcodeToString[reply.Rcode]]++
		}
		for _, rr := range reply.Answer {
			counts[rr.(*dns.A).A.String()]++
		}
	}
	return counts
}

// gives looks at whether 100 answers of each agent have the wanted addresses, and no others.
func gives(e *lab.Sites, keys, name string, want ...string) lab.Look {
	return e.Each(keys, func(n *lab.Node) error {
		got := draw(e, n.Key, name, 100)
		if len(got) != len(want) || slices.ContainsFunc(want, func(addr string) bool { return got[addr] == 0 }) {
			return fmt.Errorf("it answers %v for %s, want %v", got, name, want)
		}
		return nil
	})
}

// TestDrainWithoutPrimary drains dc2 while the primary is down, and lets the drain end at client agents without servers.
func TestDrainWithoutPrimary(t *testing.T) {
	t.Parallel()
	lab.WithSites(t, "1s1 2s1 2c1 2c2 3s1 3c1", func(string) string { return lab.Denying(lab.RootToken, true) }, func(e *lab.Sites) {
		const agents, alone, in2, in3 = "2s1 2c1 2c2 3s1 3c1", "2c1 2c2 3c1", "10.2.0.1", "10.3.0.1"
		e.Distance("2", "3", 80*time.Millisecond)
		e.Place("2s1", "web", in2)
		e.Place("3s1", "web", in3)
		policy(e, "web", `"Split": [{"Weight": 1, "Datacenter": "dc2"}, {"Weight": 1, "Datacenter": "dc3"}]`)
		e.AwaitReplication()
		e.Now("at first", gives(e, agents, "web.service", in2, in3))
		e.Down("1s1")
		time.Sleep(30 * time.Second) // the length of the outage
		e.Now("without the primary", gives(e, agents, "web.service", in2, in3))

		began := time.Now()
		end := drain(e, "3c1", "dc2", `{"WholeDatacenter": true, "For": "1m"}`)
		e.Eventually(time.Second-time.Since(began), "within a second of the command", gives(e, agents, "web.service", in3))
		e.Now("with its datacenter", gives(e, agents, "web.service.dc2", in2))

		time.Sleep(saveTime)
		for key := range strings.FieldsSeq(alone) {
			e.Net.Isolate(e.Nodes[key].IP)
		}
		time.Sleep(lossTime)
		e.Down("2c2", "3c1")
		e.Up("2c2", "3c1")
		time.Sleep(time.Until(end) - 5*time.Second)
		e.Now("cut off", gives(e, agents, "web.service", in3))
		time.Sleep(time.Until(end) - time.Millisecond)
		e.Now("just before the end", gives(e, agents, "web.service", in3))
		time.Sleep(time.Until(end))
		e.Now("at the end", gives(e, agents, "web.service", in2, in3))
	})
}

// TestPolicyReachesSecondary writes and changes a policy in the primary.
func TestPolicyReachesSecondary(t *testing.T) {
	t.Parallel()
	lab.WithSites(t, "1s1 2s1 2c1", func(string) string { return `primary_datacenter = "dc1"` }, func(e *lab.Sites) {
		e.Place("1s1", "web", "10.1.0.1")
		e.Place("2s1", "web", "10.2.0.1")
		e.AwaitReplication()
		e.Now("without a policy", gives(e, "2c1", "web.service", "10.2.0.1"))
		policy(e, "web", `"Split": [{"Weight": 1, "Datacenter": "dc1"}]`)
		e.Eventually(time.Second, "with a policy", gives(e, "2c1", "web.service", "10.1.0.1"))
		policy(e, "web", `"Split": [{"Weight": 1, "Datacenter": "dc1"}, {"Weight": 1}]`)
		e.Eventually(time.Second, "with a changed policy", gives(e, "2c1", "web.service", "10.1.0.1", "10.2.0.1"))
	})
}

// TestSteeringNeedsNoNewRight gives the agents a DNS token that may read neither the policy "*" nor the list of drains.
func TestSteeringNeedsNoNewRight(t *testing.T) {
	t.Parallel()
	const token = "00000000-0000-4000-9000-0000000000dd"
	lab.WithSites(t, "1s1 1c1 2s1 2c1", func(string) string { return lab.Denying(token, true) }, func(e *lab.Sites) {
		const rules = `service "web" { policy = "read" }  node_prefix "" { policy = "read" }`
		put(e, "1s1", "/v1/acl/policy", fmt.Sprintf(`{"Name": "web", "Rules": %q}`, rules))
		put(e, "1s1", "/v1/acl/token", fmt.Sprintf(`{"SecretID": %q, "Policies": [{"Name": "web"}]}`, token))
		e.Place("1s1", "web", "10.1.0.1")
		e.Place("2s1", "web", "10.2.0.1")
		e.Place("2s1", "db", "10.2.0.2")
		e.AwaitDNSTokens()
		e.Now("a service that the token may not read", gives(e, "2s1 2c1", "db.service", "NXDOMAIN"))
		drain(e, "2s1", "dc2", `{"WholeDatacenter": true, "For": "1h"}`)
		e.Settle()
		e.Now("drained, with nowhere to go", gives(e, "2s1 2c1", "web.service", "10.2.0.1"))
		policy(e, "*", `"Failover": ["dc1", "dc2"]`)
		e.Eventually(time.Second, "with the defaults", gives(e, "1s1 1c1 2s1 2c1", "web.service", "10.1.0.1"))
		policy(e, "web", `"Split": [{"Weight": 1, "Datacenter": "dc1"}, {"Weight": 1, "Datacenter": "dc2"}]`)
		e.Settle()
		e.Now("with a drained remote leg", gives(e, "1s1 1c1", "web.service", "10.1.0.1"))
	})
}

// TestWarmupFromRegistration follows the share of an instance that is registered at a client agent.
func TestWarmupFromRegistration(t *testing.T) {
	t.Parallel()
	lab.WithSites(t, "1s1 1c1", nil, func(e *lab.Sites) {
		const lookups, warm, cold = 4000, "10.1.0.1", "10.1.0.2"
		// The tolerance is six standard deviations, and leaves room for the steps in which the share grows.
		expect := func(when string, percent int) {
			t.Helper()
			for _, key := range []string{"1s1", "1c1"} {
				got := draw(e, key, "web.service", lookups)
				if off := 100*got[cold]/lookups - percent; got[cold] == 0 || got[cold]+got[warm] != lookups || max(off, -off) > 9 {
					t.Errorf("%s: %s answers %v, want %d %% for %s", when, key, got, percent, cold)
				}
			}
		}
		policy(e, "web", `"Weighted": true, "Warmup": "100s"`)
		e.Place("1s1", "web", warm)
		time.Sleep(2 * time.Minute) // its warm-up ends
		put(e, "1c1", "/v1/agent/service/register", `{"Name": "web", "Address": "`+cold+`", "Check": {"CheckID": "c", "TTL": "1h"}}`)
		time.Sleep(2 * time.Minute) // a warm-up that began with the registration would end
		e.Now("before its check passes", gives(e, "1s1 1c1", "web.service", warm))
		for _, round := range []string{"after the registration", "after a failure"} {
			put(e, "1c1", "/v1/agent/check/pass/c", "")
			time.Sleep(5 * time.Second)
			expect("5 s "+round, 5)
			time.Sleep(45 * time.Second)
			expect("50 s "+round, 33)
			time.Sleep(50 * time.Second)
			expect("100 s "+round, 50)
			put(e, "1c1", "/v1/agent/check/fail/c", "")
			e.Settle()
		}
	})
}
