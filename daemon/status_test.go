package daemon_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"consul.internal/httpapi/situation"
	"consul.internal/model/trust"
)

// wantStatus waits until an agent's report has a state and some texts. It asks with the machine's read-only token.
func (f *fleet) wantStatus(at, path string, state situation.State, texts ...string) {
	f.t.Helper()
	f.wantStatusAs(at, f.identity(at).Secrets().ReadOnly, path, state, texts...)
}

func (f *fleet) wantStatusAs(at, token, path string, state situation.State, texts ...string) {
	f.t.Helper()
	f.eventually("the status at "+at, func() error {
		var r situation.Report
		body, err := f.request(at, token, "GET "+situation.Path+path, "")
		mustSucceed(f.t, err, json.Unmarshal([]byte(body), &r))
		if r.State != state || slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(body, text) }) {
			return fmt.Errorf("want %s and %q: %s", state, texts, body)
		}
		return nil
	})
}

func withStatusFleet(t *testing.T, do func(*fleet)) {
	t.Parallel()
	withFleet(t, func(f *fleet) {
		f.enrol("app1", trust.Client, "fra")
		f.enrol("app2", trust.Client, "fra")
		f.wantStatus("app1", "", situation.Healthy)
		do(f)
	})
}

func TestStatusOfChecks(t *testing.T) {
	withStatusFleet(t, func(f *fleet) {
		fail := func(at string) {
			f.must(at, "PUT /v1/agent/check/register", `{"Name": "ready", "ServiceID": "web", "TTL": "1h",
				"DeregisterCriticalServiceAfter": "2h"}`)
			const deregistering, want = "GET /v1/agent/check/deregistering", `"DeregisterCriticalServiceAfter":"2h0m0s"`
			if body, _ := f.request(at, f.root, deregistering, ""); !strings.Contains(body, want) {
				t.Errorf("%s: %s, want %s", deregistering, body, want)
			}
			if body, _ := f.request(at, "", deregistering, ""); strings.Contains(body, "ready") {
				t.Errorf("a stranger sees a check: %s", body)
			}
			f.must(at, "PUT /v1/agent/check/fail/ready?note="+f.nodes[at].ip+":80+refused", "")
		}
		fail("app1")
		f.wantStatus("app2", "", situation.Degraded, "refused on app1")
		f.wantStatus("app2", "/name/web", situation.Degraded, `"Verdict":"degraded"`, `"Answers":{"fra":1}`)
		f.wantStatus("app2", "/name/app1", situation.Degraded, `"Node":true`)
		f.wantStatus("app2", "/name/app2", situation.Healthy)
		f.wantStatus("app2", "/name/wbe", situation.Unknown, "spelling")
		f.must("fra1", "PUT /v1/config", `{"Kind": "traffic-policy", "Name": "web", "LastResort": "critical", "LastResortBelow": 60}`)
		f.wantStatus("app2", "", situation.Degraded, "healthy instances is below LastResortBelow")
		f.wantStatus("app2", "/name/web", situation.Degraded, "healthy instances is below LastResortBelow", `"Answers":{"fra":2}`)
		f.must("fra1", "DELETE /v1/config/traffic-policy/web", "")
		fail("app2")
		f.wantStatus("app2", "", situation.Down, "refused on app1 and app2", "LastResort", `"Mass":true`)
		f.wantStatusAs("app2", "", "", situation.Unknown, "the token lacks")
		f.wantStatusAs("app2", "wrong", "", situation.Unknown, "the token was refused")
		if body, _ := f.request("app2", "", "GET "+situation.NamePath+"web", ""); strings.Contains(body, "app1") {
			t.Errorf("a stranger sees an instance: %s", body)
		}
	})
}

// TestStatusSaysWhatClientsGet asks with the machine's own token, which is not valid in the datacenter that the clients go to.
func TestStatusSaysWhatClientsGet(t *testing.T) {
	withStatusFleet(t, func(f *fleet) {
		f.enrol("ams1", trust.NewDatacenter, "ams")
		for _, service := range []string{"db", "mail"} {
			f.must("fra1", "PUT /v1/catalog/register", fmt.Sprintf(`{"Node": "x", "Address": "192.0.2.1", "Service": {"Service": %q},
				"Check": {"Name": %[1]q, "ServiceID": %[1]q, "Status": "critical", "Output": "refused"}}`, service))
		}
		f.must("ams1", "PUT /v1/catalog/register", `{"Node": "y", "Address": "192.0.2.2", "Service": {"Service": "db"}}`)
		f.wantStatus("app1", "", situation.Down, `"Text":"clients get no answer: refused on x"`)
		f.must("fra1", "PUT /v1/config", `{"Kind": "traffic-policy", "Name": "db", "Failover": ["ams"]}`)
		for _, at := range []string{"app1", "fra1"} {
			f.wantStatus(at, "", situation.Down, `"Text":"clients get no answer (mail); down here, answered from ams (db): refused on x"`)
			f.wantStatus(at, "/name/db", situation.Down, `"Text":"down here, answered from ams: no instance is healthy"`)
		}
		f.must("fra1", "PUT /v1/config", `{"Kind": "traffic-policy", "Name": "mail", "LastResort": "critical"}`)
		f.wantStatus("app1", "/name/mail", situation.Down, `"Text":"clients get only a last resort`)
		if body, _ := f.request("app1", "", "GET "+situation.NamePath+"db", ""); strings.Contains(body, `"Impacts"`) {
			t.Errorf("a stranger learns of the failover: %s", body)
		}
	})
}

func TestStatusOfDNSNames(t *testing.T) {
	withStatusFleet(t, func(f *fleet) {
		for _, name := range []string{"web.service.consul", "WEB.service.fra.consul.", "_web._tcp.service.consul"} {
			f.wantStatus("app2", "/name/"+name, situation.Healthy, `"Name":"web"`, `"Verdict":"healthy"`)
		}
		f.wantStatus("app2", "/name/app1.node.consul", situation.Healthy, `"Node":true`)
		f.wantStatus("app2", "/name/web.node.consul", situation.Unknown, "no node of this name")
		f.wantStatus("app2", "/name/v9.web.service.consul", situation.Unknown, "only the whole service", "explain v9.web.service.consul")
		f.wantStatus("app2", "/name/web.service.ams.consul", situation.Down, `"Datacenter":"ams"`)
		f.wantStatus("app2", "/name/www.example.com", situation.Unknown, "consul explain www.example.com")
		f.wantStatusAs("app2", "", "/name/web", situation.Unknown, "the token lacks the right to read a service of this name")
	})
}

func TestStatusOfDefaultPolicy(t *testing.T) {
	withStatusFleet(t, func(f *fleet) {
		f.must("fra1", "PUT /v1/config", `{"Kind": "traffic-policy", "Name": "*", "Failover": ["asm"], "Everywhere": true}`)
		f.wantStatus("app1", "", situation.Down, "fails over to asm", "consul undo")
		f.must("fra1", "DELETE /v1/config/traffic-policy/*", "")
		f.wantStatus("app1", "", situation.Healthy, "was changed at")
		f.must("fra1", "PUT /v1/config", `{"Kind": "service-resolver", "Name": "web", "Redirect": {"Service": "gone"}}`)
		f.wantStatus("app1", "/name/web", situation.Down, "has no answer")
	})
}

func TestStatusOfDeletedDNSToken(t *testing.T) {
	withStatusFleet(t, func(f *fleet) {
		f.enrol("fra2", trust.Server, "fra")
		for _, key := range []string{"app1", "fra2"} {
			f.must("fra1", "DELETE /v1/acl/token/"+f.identity(key).Self.Accessors.DNS, "")
		}
		f.wantStatus("app2", "", situation.Down, "the DNS token of app1")
		for _, key := range []string{"app1", "fra2"} {
			f.must(key, "PUT /v1/agent/token/dns", fmt.Sprintf(`{"Token": %q}`, f.root))
		}
		f.wantStatus("app2", "", situation.Healthy)
		f.must("fra2", "PUT /v1/agent/token/dns", `{"Token": "gone"}`)
		f.wantStatus("app2", "", situation.Down, "the DNS token of fra2")
	})
}

func TestStatusBehindFirewall(t *testing.T) {
	withStatusFleet(t, func(f *fleet) {
		f.must("fra1", "PUT /v1/config", `{"Kind": "traffic-policy", "Name": "*", "MaxStale": "5s"}`)
		f.wantStatus("app2", "", situation.Healthy, "will return SERVFAIL")
		server, client := f.nodes["fra1"].ip, f.nodes["app1"].ip
		f.net.Reset(client, server)
		f.net.CutPort(client, server, 8300)
		f.wantStatus("app1", "", situation.Down, "gossip reports 1 as alive", "firewall")
		f.wantStatus("app2", "", situation.Down, "not connected to any server", "app1", "firewall", "stale for longer return SERVFAIL")
		_, err := f.request("app1", f.root, "GET /v1/agent/self", "")
		f.wantRefusal(err, "403 Permission denied: the agent cannot check the token")

		f.net.Cut(client, server)
		f.net.Cut(f.nodes["app2"].ip, server)
		f.wantStatusAs("fra1", f.root, "", situation.Down, "on app1 and app2", "firewall", "LastResort", `"Mass":true`)
		f.wantStatusAs("app2", "", "", situation.Down, "no server answers RPC or gossip")
	})
}

func TestStatusOfOtherSites(t *testing.T) {
	withStatusFleet(t, func(f *fleet) {
		f.enrol("ams1", trust.NewDatacenter, "ams")
		f.enrol("shop1", trust.NewBranch, "shop")
		for _, at := range []string{"app1", "ams1", "shop1"} {
			f.wantStatus(at, "", situation.Healthy)
		}
		f.wantStatusAs("app1", f.root, "?dc=ams", situation.Healthy)
		mustSucceed(t, f.kill(f.nodes["ams1"]))
		f.wantStatus("app1", "", situation.Down, "Datacenter ams is lost")
	})
}

func TestAgentRepairsItsEntries(t *testing.T) {
	withStatusFleet(t, func(f *fleet) {
		f.must("fra1", "PUT /v1/agent/service/register", `{"Name": "web"}`)
		for _, node := range []string{"app1", "fra1", "app1", "fra1"} { // twice, so that no periodic synchronisation can do it
			f.must("app2", "PUT /v1/catalog/deregister", fmt.Sprintf(`{"Node": %q, "ServiceID": "web"}`, node))
			if !f.await(5*time.Second, func() bool { return strings.Contains(f.must("fra1", "GET /v1/catalog/service/web", ""), node) }) {
				t.Errorf("%s has not put its service back", node)
			}
		}
	})
}

func TestStatusOfWrongRedirectAndRemovedServer(t *testing.T) {
	withFleet(t, func(f *fleet) {
		f.enrolWatcher()
		f.must("fra1", "PUT /v1/config", `{"Kind": "service-resolver", "Name": "web", "Redirect": {"Service": "wob"}}`)
		f.wantStatus("c", "", situation.Down, "no healthy instance: web")
		f.must("fra1", "DELETE /v1/config/service-resolver/web", "")
		mustSucceed(f.t, f.stop(f.nodes["fra3"]))
		f.wantStatus("c", "", situation.Degraded, "unhealthy: fra3")
		f.must("fra1", "DELETE /v1/operator/raft/peer?id="+f.nodes["fra3"].id, "")
		f.wantStatus("c", "", situation.Degraded, "not in the cluster: fra3")
		f.must("fra1", "PUT /v1/enrolment/revoke", `{"Node": "fra3"}`)
		f.wantStatus("c", "", situation.Healthy, "with two servers")
	})
}
