package ui

import (
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// binary is the path of the consul binary, which the Makefile builds.
var binary = os.Getenv("CONSUL_BINARY")

func TestMain(m *testing.M) { os.Exit(run(m)) }

func run(m *testing.M) int {
	if binary == "" {
		fmt.Fprintln(os.Stderr, "CONSUL_BINARY is not set; run make interop-ui")
		return 1
	}
	return m.Run()
}

// program is a program that runs until the test ends.
type program struct {
	name, path string
	args       []string
}

// start starts a program. If the test fails, it prints the program's output.
func start(t *testing.T, p program) *os.Process {
	t.Helper()
	logs, err := os.Create(filepath.Join(t.TempDir(), "log"))
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(p.path, p.args...)
	cmd.Stdout, cmd.Stderr = logs, logs
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill() // it may have ended by itself
		_ = cmd.Wait()         // always reports the signal
		if t.Failed() {
			text, err := os.ReadFile(logs.Name())
			t.Logf("log of %s: %v\n%s", p.name, err, tail(string(text)))
		}
	})
	return cmd.Process
}

// tail returns the end of a log.
func tail(s string) string { return s[max(0, len(s)-8000):] }

// agent is an agent process of the test.
type agent struct {
	t          *testing.T
	name, addr string
	secret     string
	file       string // configuration
	process    *os.Process
}

func (a *agent) start(t *testing.T) {
	a.process = start(t, program{name: a.name, path: binary, args: []string{"agent", "-config-file=" + a.file}})
}

func (a *agent) kill() {
	if err := a.process.Kill(); err != nil {
		a.t.Fatal(err)
	}
}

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
		file := filepath.Join(dir, "agent.hcl")
		text = fmt.Sprintf("%s\n%s\nnode_name = %q\nbind_addr = %q\nclient_addr = %q\ndata_dir = %q\nui_config { enabled = true }\n",
			common, text, name, addrs[i], addrs[i], filepath.Join(dir, "data"))
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		out = append(out, &agent{t: t, name: name, addr: addrs[i], secret: secret, file: file})
		out[i].start(t)
	}
	return out
}

func (a *agent) url(path string) string { return "http://" + a.addr + ":8500" + path }

// ask sends a request to the agent's API and decodes the answer into out.
func (a *agent) ask(method, path, body string, out any) error {
	r, err := http.NewRequest(method, a.url(path), strings.NewReader(body))
	if err != nil {
		return err
	}
	r.Header.Set("X-Consul-Token", a.secret)
	answer, err := http.DefaultClient.Do(r)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	if err != nil {
		return err
	}
	if answer.StatusCode != http.StatusOK {
		return fmt.Errorf("%s %s: %d %s", method, path, answer.StatusCode, text)
	}
	if out == nil {
		return nil
	}
	return json.Unmarshal(text, out)
}

// put repeats a PUT request until it succeeds.
func (a *agent) put(path, body string) {
	a.t.Helper()
	poll(a.t, "PUT "+path, func() error { return a.ask(http.MethodPut, path, body, nil) })
}

// awaitLeader waits until the agent reaches a leader of a datacenter.
func (a *agent) awaitLeader(dc string) {
	a.t.Helper()
	poll(a.t, "a leader of "+dc, func() error {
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
