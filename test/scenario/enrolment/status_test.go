package enrolment_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"consul.internal/httpapi/situation"
	"consul.internal/model/trust"
	"consul.internal/test/harness"
	"consul.internal/test/lab"
)

// wantStatus waits until an agent's report has a state and some texts. It asks with the machine's read-only token.
func wantStatus(f *lab.Fleet, at, path string, state situation.State, texts ...string) {
	f.T.Helper()
	wantStatusAs(f, at, f.Identity(at).Secrets().ReadOnly, path, state, texts...)
}

func wantStatusAs(f *lab.Fleet, at, token, path string, state situation.State, texts ...string) {
	f.T.Helper()
	f.Retry("the status at "+at, statusIs(f, at, token, path, state, texts...))
}

// statusIs holds if an agent's report has a state and some texts. It ends the test if the agent gives no report.
func statusIs(f *lab.Fleet, at, token, path string, state situation.State, texts ...string) lab.Look {
	return func() error {
		var r situation.Report
		body, err := f.Request(at, token, "GET "+situation.Path+path, "")
		harness.Must(f.T, err, json.Unmarshal([]byte(body), &r))
		if r.State != state || slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(body, text) }) {
			return fmt.Errorf("want %s and %q: %s", state, texts, body)
		}
		return nil
	}
}

func withStatusFleet(t *testing.T, do func(*lab.Fleet)) {
	t.Parallel()
	lab.WithFleet(t, func(f *lab.Fleet) {
		f.Enrol("app1", trust.Client, "fra")
		f.Enrol("app2", trust.Client, "fra")
		wantStatus(f, "app1", "", situation.Healthy)
		do(f)
	})
}

func TestStatusOfChecks(t *testing.T) {
	withStatusFleet(t, func(f *lab.Fleet) {
		fail := func(at string) {
			f.Insist(at, "PUT /v1/agent/check/register", `{"Name": "ready", "ServiceID": "web", "TTL": "1h",
				"DeregisterCriticalServiceAfter": "2h"}`)
			const deregistering, want = "GET /v1/agent/check/deregistering", `"DeregisterCriticalServiceAfter":"2h0m0s"`
			if body, _ := f.Request(at, f.Root, deregistering, ""); !strings.Contains(body, want) {
				f.T.Errorf("%s: %s, want %s", deregistering, body, want)
			}
			if body, _ := f.Request(at, "", deregistering, ""); strings.Contains(body, "ready") {
				f.T.Errorf("a stranger sees a check: %s", body)
			}
			f.Insist(at, "PUT /v1/agent/check/fail/ready?note="+f.Nodes[at].IP+":80+refused", "")
		}
		fail("app1")
		wantStatus(f, "app2", "", situation.Degraded, "refused on app1")
		wantStatus(f, "app2", "/name/web", situation.Degraded, `"Verdict":"degraded"`, `"Answers":{"fra":1}`)
		wantStatus(f, "app2", "/name/app1", situation.Degraded, `"Node":true`)
		wantStatus(f, "app2", "/name/app2", situation.Healthy)
		wantStatus(f, "app2", "/name/wbe", situation.Unknown, "spelling")
		f.Insist("fra1", "PUT /v1/config", `{"Kind": "traffic-policy", "Name": "web", "LastResort": "critical", "LastResortBelow": 60}`)
		wantStatus(f, "app2", "", situation.Degraded, "healthy instances is below LastResortBelow")
		wantStatus(f, "app2", "/name/web", situation.Degraded, "healthy instances is below LastResortBelow", `"Answers":{"fra":2}`)
		f.Insist("fra1", "DELETE /v1/config/traffic-policy/web", "")
		fail("app2")
		wantStatus(f, "app2", "", situation.Down, "refused on app1 and app2", "LastResort", `"Mass":true`)
		wantStatusAs(f, "app2", "", "", situation.Unknown, "the token lacks")
		wantStatusAs(f, "app2", "wrong", "", situation.Unknown, "the token was refused")
		if body, _ := f.Request("app2", "", "GET "+situation.NamePath+"web", ""); strings.Contains(body, "app1") {
			f.T.Errorf("a stranger sees an instance: %s", body)
		}
	})
}

// TestStatusSaysWhatClientsGet asks with the machine's own token, which is not valid in the datacenter that the clients go to.
func TestStatusSaysWhatClientsGet(t *testing.T) {
	withStatusFleet(t, func(f *lab.Fleet) {
		f.Enrol("ams1", trust.NewDatacenter, "ams")
		for _, service := range []string{"db", "mail"} {
			f.Insist("fra1", "PUT /v1/catalog/register", fmt.Sprintf(`{"Node": "x", "Address": "192.0.2.1", "Service": {"Service": %q},
				"Check": {"Name": %[1]q, "ServiceID": %[1]q, "Status": "critical", "Output": "refused"}}`, service))
		}
		f.Insist("ams1", "PUT /v1/catalog/register", `{"Node": "y", "Address": "192.0.2.2", "Service": {"Service": "db"}}`)
		wantStatus(f, "app1", "", situation.Down, `"Text":"clients get no answer: refused on x"`)
		f.Insist("fra1", "PUT /v1/config", `{"Kind": "traffic-policy", "Name": "db", "Failover": ["ams"]}`)
		for _, at := range []string{"app1", "fra1"} {
			wantStatus(f, at, "", situation.Down, `"Text":"clients get no answer (mail); down here, answered from ams (db): refused on x"`)
			wantStatus(f, at, "/name/db", situation.Down, `"Text":"down here, answered from ams: no instance is healthy"`)
		}
		wantStatus(f, "app1", "", situation.Down, `"Down":["db","mail"],"Reason":"refused on x"`)
		wantStatus(f, "app1", "", situation.Down, `"Next":"consul status mail"`)
		wantStatus(f, "app1", "/name/db", situation.Down, `"Next":"repair the affected instances"`)
		wantStatus(f, "app1", "/name/mail", situation.Down, `LastResort =`)
		f.Insist("fra1", "PUT /v1/drain", `{"Node": "x", "Service": "db", "For": "1h"}`)
		for name, want := range map[string]bool{"db": true, "x": true, "mail": false, "app1": false} {
			if body := f.Insist("fra1", "GET "+situation.NamePath+name, ""); strings.Contains(body, `"drain-active"`) != want {
				f.T.Errorf("the status of %s should show the drain: %t, but is %s", name, want, body)
			}
		}
		f.Insist("fra1", "PUT /v1/config", `{"Kind": "traffic-policy", "Name": "mail", "LastResort": "critical"}`)
		wantStatus(f, "app1", "/name/mail", situation.Down, `"Text":"clients get only a last resort`)
		if body, _ := f.Request("app1", "", "GET "+situation.NamePath+"db", ""); strings.Contains(body, `"Impacts"`) {
			f.T.Errorf("a stranger learns of the failover: %s", body)
		}
	})
}

func TestStatusOfDNSNames(t *testing.T) {
	withStatusFleet(t, func(f *lab.Fleet) {
		for _, name := range []string{"web.service.consul", "WEB.service.fra.consul.", "_web._tcp.service.consul"} {
			wantStatus(f, "app2", "/name/"+name, situation.Healthy, `"Name":"web"`, `"Verdict":"healthy"`)
		}
		wantStatus(f, "app2", "/name/app1.node.consul", situation.Healthy, `"Node":true`)
		wantStatus(f, "app2", "/name/web.node.consul", situation.Unknown, "no node of this name")
		wantStatus(f, "app2", "/name/v9.web.service.consul", situation.Unknown, "only the whole service", "explain v9.web.service.consul")
		wantStatus(f, "app2", "/name/web.service.ams.consul", situation.Down, `"Datacenter":"ams"`)
		wantStatus(f, "app2", "/name/www.example.com", situation.Unknown, "consul explain www.example.com")
		wantStatusAs(f, "app2", "", "/name/web", situation.Unknown, "the token lacks the right to read a service of this name")
	})
}

func TestStatusOfDefaultPolicy(t *testing.T) {
	withStatusFleet(t, func(f *lab.Fleet) {
		f.Insist("fra1", "PUT /v1/config", `{"Kind": "traffic-policy", "Name": "*", "Failover": ["asm"], "Everywhere": true}`)
		wantStatus(f, "app1", "", situation.Down, "fails over to asm", "consul undo")
		f.Insist("fra1", "DELETE /v1/config/traffic-policy/*", "")
		wantStatus(f, "app1", "", situation.Healthy, "was changed at")
		f.Insist("fra1", "PUT /v1/config", `{"Kind": "service-resolver", "Name": "web", "Redirect": {"Service": "gone"}}`)
		wantStatus(f, "app1", "/name/web", situation.Down, "has no answer")
	})
}

func TestStatusOfDeletedDNSToken(t *testing.T) {
	withStatusFleet(t, func(f *lab.Fleet) {
		f.Enrol("fra2", trust.Server, "fra")
		for _, key := range []string{"app1", "fra2"} {
			f.Insist("fra1", "DELETE /v1/acl/token/"+f.Identity(key).Self.Accessors.DNS, "")
		}
		wantStatus(f, "app2", "", situation.Down, "the DNS token of app1")
		for _, key := range []string{"app1", "fra2"} {
			f.Insist(key, "PUT /v1/agent/token/dns", fmt.Sprintf(`{"Token": %q}`, f.Root))
		}
		wantStatus(f, "app2", "", situation.Healthy)
		f.Insist("fra2", "PUT /v1/agent/token/dns", `{"Token": "gone"}`)
		wantStatus(f, "app2", "", situation.Down, "the DNS token of fra2")
	})
}

func TestStatusBehindFirewall(t *testing.T) {
	withStatusFleet(t, func(f *lab.Fleet) {
		f.Insist("fra1", "PUT /v1/config", `{"Kind": "traffic-policy", "Name": "*", "MaxStale": "5s"}`)
		wantStatus(f, "app2", "", situation.Healthy, "will return SERVFAIL")
		server, client := f.Nodes["fra1"].IP, f.Nodes["app1"].IP
		f.Net.Reset(client, server)
		f.Net.CutPort(client, server, 8300)
		wantStatus(f, "app1", "", situation.Down, "gossip reports 1 as alive", "firewall")
		wantStatus(f, "app2", "", situation.Down, "not connected to any server", "app1", "firewall", "stale for longer return SERVFAIL")
		_, err := f.Request("app1", f.Root, "GET /v1/agent/self", "")
		f.WantRefusal(err, "403 Permission denied: the agent cannot check the token")

		f.Net.Cut(client, server)
		f.Net.Cut(f.Nodes["app2"].IP, server)
		wantStatusAs(f, "fra1", f.Root, "", situation.Down, "on app1 and app2", "firewall", "LastResort", `"Mass":true`)
		wantStatusAs(f, "app2", "", "", situation.Down, "no server answers RPC or gossip")
	})
}

func TestStatusOfOtherSites(t *testing.T) {
	withStatusFleet(t, func(f *lab.Fleet) {
		f.Enrol("ams1", trust.NewDatacenter, "ams")
		f.Enrol("shop1", trust.NewBranch, "shop")
		for _, at := range []string{"app1", "ams1", "shop1"} {
			wantStatus(f, at, "", situation.Healthy)
		}
		wantStatusAs(f, "app1", f.Root, "?dc=ams", situation.Healthy)
		harness.Must(f.T, f.Kill(f.Nodes["ams1"]))
		wantStatus(f, "app1", "", situation.Down, "Datacenter ams is lost")
	})
}

func TestAgentRepairsItsEntries(t *testing.T) {
	withStatusFleet(t, func(f *lab.Fleet) {
		f.Insist("fra1", "PUT /v1/agent/service/register", `{"Name": "web"}`)
		for _, node := range []string{"app1", "fra1", "app1", "fra1"} { // twice, so that no periodic synchronisation can do it
			f.Insist("app2", "PUT /v1/catalog/deregister", fmt.Sprintf(`{"Node": %q, "ServiceID": "web"}`, node))
			f.Eventually(5*time.Second, node+" puts its service back", replies(f, "fra1", f.Root, "GET /v1/catalog/service/web", node))
		}
	})
}

func TestStatusOfWrongRedirectAndRemovedServer(t *testing.T) {
	lab.WithFleet(t, func(f *lab.Fleet) {
		enrolWatcher(f)
		f.Insist("fra1", "PUT /v1/config", `{"Kind": "service-resolver", "Name": "web", "Redirect": {"Service": "wob"}}`)
		wantStatus(f, "c", "", situation.Down, "no healthy instance: web")
		f.Insist("fra1", "DELETE /v1/config/service-resolver/web", "")
		harness.Must(f.T, f.Stop(f.Nodes["fra3"]))
		wantStatus(f, "c", "", situation.Degraded, "unhealthy: fra3")
		f.Insist("fra1", "DELETE /v1/operator/raft/peer?id="+f.Nodes["fra3"].ID, "")
		wantStatus(f, "c", "", situation.Degraded, "not in the cluster: fra3")
		f.Insist("fra1", "PUT /v1/enrolment/revoke", `{"Node": "fra3"}`)
		wantStatus(f, "c", "", situation.Healthy, "with two servers")
	})
}
