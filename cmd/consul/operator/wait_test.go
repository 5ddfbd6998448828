package operator

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/consul/api"

	"consul.internal/cmd/consul/command"
	"consul.internal/cmd/consul/commandtest"
)

func TestWaitHealthy(t *testing.T) {
	before, after := observation{summary: "before"}, observation{summary: "after"}
	down, denied := observation{missing: []string{"n2 is down"}}, observation{missing: []string{"ACL not found"}, denied: true}
	for _, tt := range []struct {
		name    string
		timeout time.Duration
		seconds []observation // the last one stays
		code    int
		want    string
	}{
		{"state from before the restart", time.Minute, []observation{before, before, down, down, after}, 0, "Waiting: n2 is down\nCluster is healthy: after\n"},
		{"election", time.Minute, []observation{before, after, after, down}, 1, "not healthy after 1m0s: n2 is down\n"},
		{"short timeout", time.Millisecond, []observation{after}, 0, "healthy: after"},
		{"flapping", time.Second, []observation{before, after, before, after, before, after}, 1, "the leader keeps changing"},
		{"no timeout", 0, []observation{down, down, down, after}, 0, "healthy: after"},
		{"late token", time.Minute, []observation{denied, after}, 0, "healthy: after"},
		{"wrong token", 0, []observation{denied}, 1, "Waiting: ACL not found\nError: the token was refused"},
	} {
		synctest.Test(t, func(t *testing.T) {
			var out strings.Builder
			began := time.Now()
			app := &command.App{Out: &out, Err: &out}
			err := waitHealthy(app, tt.timeout, func(context.Context) observation {
				return tt.seconds[min(int(time.Since(began)/time.Second), len(tt.seconds)-1)]
			})
			if code := app.Report(err); code != tt.code || !strings.Contains(out.String(), tt.want) {
				t.Errorf("%s: exit %d\n%s", tt.name, code, &out)
			}
		})
	}
}

func TestObserve(t *testing.T) {
	const state, members = "/v1/operator/autopilot/state", "/v1/agent/members"
	for _, tt := range []struct{ path, old, new, want string }{
		{state, "", "", ""},
		{"/v1/status/leader", "10.0.0.1:8300", "", "there is no leader"},
		{state, `39,"Healthy":true`, `39,"Healthy":false`, "server n2 does not answer the leader or has not caught up"},
		{state, `"alive"`, `"failed"`, "server n2 has the status failed"},
		{state, `"Name":"n2"`, `"Name":""`, "the leader has not seen server i2 in the gossip pool yet"},
		{state, `["i1","i2"]`, `["i1"]`, "server n2 has no vote yet; 1 of 2 expected servers vote"},
		{state, states, `{}`, "the new leader has not checked the servers yet"},
		{members, `"expect":"2"`, `"expect":"3"`, "2 of 3 expected servers vote"},
		{members, `"Status":3`, `"Status":1`, "server n3 is not in the leader's raft cluster"},
		{"/v1/catalog/node/n1", "web", "api", "service web is not in the catalog"},
		{"/v1/health/node/n1", "warning", "critical", "check c is critical"},
		{"/v1/health/node/n1", "[", `[{"CheckID":"_service_maintenance:web","ServiceID":"web","Status":"critical"},
			{"CheckID":"own","ServiceID":"web","Status":"critical"},{"CheckID":"alias","ServiceID":"car","Status":"critical"},
			{"CheckID":"other","ServiceID":"db","Status":"critical"},`, "check other is critical"},
		{"/v1/health/node/n1", "[", `[{"CheckID":"_node_maintenance","Status":"critical"},`, "check _node_maintenance is critical"},
	} {
		answers := map[string]string{
			state: states, "/v1/status/leader": `"10.0.0.1:8300"`,
			members:          `[{"Name":"n1","Status":1,"Tags":{"role":"consul","id":"i1","expect":"2"}},{"Name":"n3","Status":3,"Tags":{"role":"consul","id":"i3"}}]`,
			"/v1/agent/self": `{"Config":{"NodeName":"n1"}}`, "/v1/agent/services": `{"web":{},"car":{"Proxy":{"DestinationServiceID":"web"}}}`,
			"/v1/catalog/node/n1": `{"Services":{"web":{},"car":{}}}`, "/v1/health/node/n1": `[{"CheckID":"c","Status":"warning"}]`,
		}
		answers[tt.path] = strings.Replace(answers[tt.path], tt.old, tt.new, 1)
		commandtest.Answering(t, answers)
		client, err := api.NewClient(api.DefaultConfig())
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(observer{client: client, services: true}.observe(t.Context()).missing, "; "); got != tt.want {
			t.Errorf("missing %q, want %q", got, tt.want)
		}
	}
}

// TestObserveEnrolledServers has two voters, of which one has started while three servers were enrolled.
func TestObserveEnrolledServers(t *testing.T) {
	server := func(name, datacenter string) string {
		return `{"Value":{"Name":"` + name + `","Server":true,"Site":{"Datacenter":"` + datacenter + `"}}},`
	}
	both := server("n1", "fra") + server("n2", "fra")
	for _, tt := range []struct {
		name, enrolled string
		voters         int
		want           string
	}{
		{"the third is revoked", both + server("n3", "ams"), 0, ""},
		{"the third is only removed", both + server("n3", "fra"), 0,
			`server n3 is enrolled, but not in the cluster (if it is gone for good, run "consul revoke n3")`},
		{"a voter is not enrolled", server("n1", "fra"), 0, "2 of 3 expected servers vote"},
		{"the flag asks for three", both, 3, "2 of 3 expected servers vote"},
	} {
		commandtest.Answering(t, map[string]string{
			"/v1/operator/autopilot/state": states, "/v1/status/leader": `"10.0.0.1:8300"`,
			"/v1/agent/members": `[{"Name":"n1","Status":1,"Tags":{"role":"consul","dc":"fra","id":"i1","expect":"3"}}]`,
			"/v1/machines":      `[` + tt.enrolled + `{"Value":{"Name":"client","Site":{"Datacenter":"fra"}}}]`,
		})
		client, err := api.NewClient(api.DefaultConfig())
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(observer{client: client, voters: tt.voters}.observe(t.Context()).missing, "; "); got != tt.want {
			t.Errorf("%s: missing %q, want %q", tt.name, got, tt.want)
		}
	}
}

// TestObserveStartingAgent checks that neither a closed port nor a token that a server does not
// know yet ends the wait.
func TestObserveStartingAgent(t *testing.T) {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/v1/status/leader" {
			w.WriteHeader(http.StatusForbidden)
		}
		_, _ = w.Write([]byte(`""`))
	}))
	client, err := api.NewClient(&api.Config{Address: s.URL})
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"there is no leader", "the agent does not answer"} {
		if got := (observer{client: client}).observe(t.Context()); got.denied || !strings.HasPrefix(got.missing[0], want) {
			t.Errorf("%+v, want %q", got, want)
		}
		s.Close()
	}
}

func TestWithoutLeader(t *testing.T) {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, "No cluster leader", http.StatusInternalServerError)
	}))
	defer s.Close()
	t.Setenv("CONSUL_HTTP_ADDR", s.URL)
	for _, args := range []string{"raft list-peers", "raft remove-peer -id=a",
		"raft transfer-leader", "autopilot state", "autopilot get-config", "autopilot set-config"} {
		code, _, errs := execute(t, strings.Fields("operator "+args)...)
		if code != 1 || !strings.Contains(errs, "list-peers -stale") || !strings.Contains(errs, "recovery.md") {
			t.Errorf("%s: exit %d, %q", args, code, errs)
		}
	}
	commandtest.Answering(t, map[string]string{
		"/v1/operator/raft/configuration": `{"Servers":[{"ID":"i1","LastIndex":7},{"ID":"i2"},{"ID":"i3"}]}`,
		"/v1/agent/members":               `[{"Status":1,"Tags":{"id":"i1"}},{"Status":4,"Tags":{"id":"i2"}}]`,
	})
	code, out, errs := execute(t, "operator", "raft", "list-peers", "-stale")
	const want = "i1 alive false <=1 7 - i2 failed false <=1 - - i3 unknown false <=1 - -"
	if code != 0 || !strings.HasSuffix(strings.Join(strings.Fields(out), " "), want) || !strings.Contains(errs, "recovery.md") {
		t.Errorf("exit %d, %q\n%s", code, errs, out)
	}
}
