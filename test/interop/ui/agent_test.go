package ui

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"testing"

	"consul.internal/test/harness"
)

// agent is an agent process of the test.
type agent struct {
	harness.Agent
	t *testing.T
}

func (a *agent) start(t *testing.T) { a.Start(t, "-config-file=agent.hcl") }

func (a *agent) kill() { a.Kill(a.t) }

// newAgents starts agents on random addresses in 127.0.0.0/8, so that parallel tests
// hardly ever collide.
func newAgents(t *testing.T, secret, common string, each ...func(addrs []string) (name, configuration string)) []*agent {
	t.Helper()
	net := fmt.Sprintf("127.%d.%d.", 64+rand.IntN(64), 1+rand.IntN(254))
	var addrs []string
	for i := range each {
		addrs = append(addrs, fmt.Sprintf("%s%d", net, i+1))
	}
	var out []*agent
	for i, make := range each {
		name, text := make(addrs)
		dir := t.TempDir()
		text = fmt.Sprintf("%s\n%s\nnode_name = %q\ndata_dir = %q\nui_config { enabled = true }\n",
			common, text, name, filepath.Join(dir, "data"))
		if err := os.WriteFile(filepath.Join(dir, "agent.hcl"), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		out = append(out, &agent{harness.Agent{Addr: addrs[i], Dir: dir, Token: secret}, t})
		out[i].start(t)
	}
	return out
}

func (a *agent) url(path string) string { return "http://" + a.Addr + ":8500" + path }

// ask sends a request to the agent's API and decodes the answer into out.
func (a *agent) ask(method, path, body string, out any) error {
	text, err := a.Call(a.t.Context(), method, path, body)
	if err != nil || out == nil {
		return err
	}
	return json.Unmarshal([]byte(text), out)
}

// put repeats a PUT request until it succeeds.
func (a *agent) put(path, body string) {
	a.t.Helper()
	harness.Within(a.t, patience, "PUT "+path, func() error { return a.ask(http.MethodPut, path, body, nil) })
}

// awaitLeader waits until the agent reaches a leader of a datacenter.
func (a *agent) awaitLeader(dc string) {
	a.t.Helper()
	harness.Within(a.t, patience, "a leader of "+dc, func() error {
		var nodes []any
		if err := a.ask(http.MethodGet, "/v1/catalog/nodes?consistent&dc="+dc, "", &nodes); err != nil {
			return err
		}
		if len(nodes) == 0 {
			return fmt.Errorf("no nodes yet")
		}
		return nil
	})
}
