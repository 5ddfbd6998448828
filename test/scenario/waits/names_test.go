package waits_test

import (
	"strings"
	"testing"
	"time"

	"consul.internal/test/lab"
)

func TestCachedQueryHasTheDrainInLaterOutage(t *testing.T) {
	withApp(t, "1s1 1c1", nil, func(s *lab.Sites, o operator) {
		gives := func(when string, want bool) {
			_, body := s.Nodes["1c1"].Send("", "GET /v1/query/q/execute?cached")
			if !strings.Contains(body, "10.9.0.2") || strings.Contains(body, "10.9.0.1") != want {
				t.Errorf("%s: got %s; want w2, and w1: %t", when, body, want)
			}
		}
		gives("at first", true)
		o.run("1s1", drainW1+" -wait", 0, "2 of 2 agents")
		s.Down("1s1")
		gives("without servers", false)
	})
}

func TestServerStopsCaringForCancelledDrain(t *testing.T) {
	withApp(t, "1s1 2s1", nil, func(s *lab.Sites, o operator) {
		expect := func(key string, want int) {
			t.Helper()
			if got := s.Nodes[key].Parts.ConfirmedDrains(); len(got) != want {
				t.Errorf("%s fetches replacements for %v, want %d drains", key, got, want)
			}
		}
		id := idIn(o.run("1s1", drainW1+" -wait", 0))
		expect("1s1", 1)
		expect("2s1", 1)
		o.run("1s1", "drain cancel "+id, 0)
		expect("1s1", 0)
	})
}

// TestIdleNameWithoutFullCopy has a copy that no subscription renews.
func TestIdleNameWithoutFullCopy(t *testing.T) {
	withApp(t, "1s1 1c1", func(string) string { return "full_copy { memory_mb = 0 }" }, func(s *lab.Sites, o operator) {
		s.Expect("at first", "1c1", "app.service", both)
		time.Sleep(15 * time.Minute)
		o.run("1s1", drainW1+" -wait", 0, "2 of 2 agents")
		s.Down("1s1", "1c1")
		s.Up("1c1")
		s.Expect("restarted", "1c1", "app.service", staleRest)
	})
}

func TestWaitOutlastsTheTTLOfAnotherService(t *testing.T) {
	hcl := func(key string) string {
		return withPrimary(key) + "\n" + map[string]string{"2c1": `dns_config { service_ttl { "far" = "40s" } }`}[key]
	}
	withApp(t, "1s1 2s1 2c1", hcl, func(s *lab.Sites, o operator) {
		takes := func(what string, want time.Duration) {
			t.Helper()
			time.Sleep(5 * time.Second)
			began := time.Now()
			o.run("1s1", drainW1+" -wait", 0)
			if took := time.Since(began); took < want || took > want+3*time.Second {
				t.Errorf("with %s, the wait took %v of fake time, want %v", what, took, want)
			}
		}
		o.place("1s1", 3, "other", `,"Address":"db.service.consul","Meta":{"dns-ttl":"1h"}`)
		o.place("1s1", 3, "canary", `,"Meta":{"dns-ttl":"10s"}`)
		takes("unrelated services", 0)
		o.send("1s1", `PUT /v1/config {"Kind":"traffic-policy","Name":"app","Split":[{"Weight":50},{"Weight":50,"Service":"canary"}]}`)
		takes("a split", 10*time.Second)
		o.place("2s1", 3, "canary", `,"Meta":{"dns-ttl":"15s"}`)
		takes("instances in another datacenter", 15*time.Second)
		o.place("1s1", 4, "front", `,"Address":"app.service.consul","Meta":{"dns-ttl":"20s"}`)
		takes("an address that is the service's name", 20*time.Second)
		o.place("1s1", 4, "outer", `,"Address":"front.service.consul","Meta":{"dns-ttl":"25s"}`)
		takes("two such addresses", 25*time.Second)
		o.place("1s1", 4, "asks", `,"Address":"q.query.consul","Meta":{"dns-ttl":"30s"}`)
		takes("an address that is a query's name", 30*time.Second)
		o.place("2s1", 4, "far", `,"Address":"app.service.dc1.consul"`)
		takes("service_ttl at a remote client agent", 40*time.Second)
	})
}

func TestAgentsReportTheNamesThatStay(t *testing.T) {
	hcl := func(key string) string {
		return withPrimary(key) + "\n" + map[string]string{"1c1": `dns_config { only_passing = true }`}[key]
	}
	withApp(t, "1s1 1c1 2s1", hcl, func(s *lab.Sites, o operator) {
		o.place("1s1", 1, "db", "")
		s.Resolver("db", `"Failover": {"*": {"Service": "app"}}`)
		for _, name := range []string{"orders", ""} {
			o.send("2s1", `POST /v1/query {"Name":"`+name+`","Service":{"Service":"db","Failover":{"Datacenters":["dc1"]}}}`)
		}
		o.send("2s1", `POST /v1/query {"Name":"fine","Service":{"Service":"app","Failover":{"Datacenters":["dc1"]}}}`)
		const native = `,"Port":1,"Connect":{"Native":true}`
		o.place("1s1", 1, "api", native)
		o.place("1s1", 2, "api", "")
		o.place("1s1", 1, "web", "")
		o.send("1s1", `PUT /v1/catalog/register {"Node":"w2","Address":"10.9.0.2","Service":{"Service":"web"},`+
			`"Check":{"Name":"load","ServiceID":"web","Status":"warning"}}`)
		s.Settle()
		id := idIn(o.run("1s1", drainW1, 0))
		out := o.run("1s1", "drain wait "+id, 0, "orders.query.consul has only drained instances in dc2",
			"a prepared query for db has only drained instances in dc2", "api.connect.consul has only drained instances.",
			"web.service.consul has only drained instances in dc1, at agents with only_passing")
		if strings.Count(out, "Note:") != 4 {
			t.Errorf("want four notes in:\n%s", out)
		}
		s.Expect("as noted", "1c1", "web.service api.connect", "NOERROR 10.9.0.1")
		s.Expect("as noted", "2s1", "orders.query", "NOERROR 10.9.0.1")

		s.Must(s.Leave(s.Nodes["1c1"]))
		if out := o.run("1s1", "drain wait "+id, 0); strings.Contains(out, "only_passing") {
			t.Errorf("no agent has only_passing, but the output is:\n%s", out)
		}
	})
}

// TestWayFoundDuringWaitMustArriveToo has an agent that confirms while the service has nowhere to go, and then misses its second instance.
func TestWayFoundDuringWaitMustArriveToo(t *testing.T) {
	withApp(t, "1s1 1c1", nil, func(s *lab.Sites, o operator) {
		o.place("1s1", 1, "solo", `,"Meta":{"dns-ttl":"10s"}`)
		s.Eventually(lab.Freshness, "at first", s.Answers("1c1", "solo.service", "NOERROR 10.9.0.1"))
		during(func() { o.run("1s1", drainW1+" -wait -timeout=30s", 2, "degraded "+s.Nodes["1c1"].Name) }, func() {
			cutServerPort(s, "1c1")
			o.place("1s1", 2, "solo", "")
		})
		s.Expect("cut off", "1c1", "solo.service", "NOERROR stale 10.9.0.1")
	})
}

// TestUnaskedQueryHasItsFailoverAfterTheWait needs a target that no lookup has fetched.
func TestUnaskedQueryHasItsFailoverAfterTheWait(t *testing.T) {
	withApp(t, "1s1 1c1 2s1", nil, func(s *lab.Sites, o operator) {
		const main, rules = `,"Meta":{"role":"main"}`, `"ServiceMeta":{"role":"main"},"Failover":{"Datacenters":["dc2"]}}}`
		for _, service := range []string{"db", "cache", "queue"} {
			o.place("1s1", 1, service, main)
			o.place("1s1", 3, service, "")
			o.place("2s1", 2, service, main)
		}
		o.send("1s1", `POST /v1/query {"Name":"db","Service":{"Service":"db",`+rules)
		o.send("1s1", `POST /v1/query {"Name":"of-","Template":{"Type":"name_prefix_match"},"Service":{"Service":"${name.suffix}",`+rules)
		o.send("1s1", `POST /v1/query {"Name":"to-","Template":{"Type":"name_prefix_match"},"Service":{"Service":"queue",`+
			strings.Replace(rules, "dc2", "${name.suffix}", 1))
		time.Sleep(2 * time.Minute)
		o.run("1s1", drainW1+" -wait", 0, "3 of 3 agents")
		s.Down("1s1", "1c1")
		s.Up("1c1")
		s.Expect("restarted", "1c1", "db.query of-cache.query to-dc2.query", staleRest)
	})
}
