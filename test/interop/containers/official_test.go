//go:build interop

package containers

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"consul.internal/test/harness"
	"consul.internal/test/interop/lab"
)

// TestOfficialServices runs services that were written for Consul's official image.
func TestOfficialServices(t *testing.T) {
	dir := t.TempDir() // before the engine, so that the containers end first
	e := newEngine(t)
	e.buildImage()
	lab.Must(t, os.CopyFS(dir, os.DirFS("testdata/official")))
	for name, owner := range map[string]int{"of-root": 0, "of-1000": 1000, "foreign": 100} {
		lab.Must(t, os.Mkdir(filepath.Join(dir, name), 0o755))
		lab.Must(t, os.Chown(filepath.Join(dir, name), owner, owner))
	}
	_, err := compose(t, filepath.Join(dir, "compose.yaml")).Try(t.Context(), "up", "--detach", "--pull=never")
	lab.Must(t, err)

	names := strings.Fields(e.do("ps", "--all", "--filter=label=expect", "--format={{.Names}}"))
	if len(names) < 20 {
		t.Fatalf("compose has created only %q", names)
	}
	for _, name := range names {
		t.Run(name, func(t *testing.T) { e.checkService(t, name) })
	}

	t.Run("default deny", func(t *testing.T) {
		const name = "official-default-deny-1"
		agent := &harness.Agent{Addr: e.do("inspect", "--format={{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}", name)}
		for _, when := range []string{"before", "after"} {
			if _, err := agent.Call(t.Context(), "PUT", "/v1/kv/a", "b"); err == nil || !strings.Contains(err.Error(), "403") {
				t.Errorf("an anonymous write %s a reload gives %v, want 403", when, err)
			}
			e.do("exec", name, "consul", "reload")
		}
	})

	t.Run("foreign mount", func(t *testing.T) {
		const name = "official-foreign-mount-1"
		if code, log := e.do("wait", name), e.log(name); code != "1" || !strings.Contains(log, "sudo chown -R 65532:65532") {
			t.Fatalf("the exit code is %s, want 1 and a chown command:\n%s", code, log)
		}
		lab.Must(t, os.Chown(filepath.Join(dir, "foreign"), 65532, 65532))
		e.do("start", name)
		e.Insist(t, "exec", name, "consul", "kv", "put", "a", "b")
	})
}

// log returns both streams of a container's output.
func (e *engine) log(name string) string {
	out, _ := lab.Program{Path: "sh"}.Try(e.t.Context(), "-c", `podman logs "$0" 2>&1`, name) // a failure shows in the output
	return out
}

// checkService requires that a container takes a write, is healthy, and has the settings of its label "expect".
func (e *engine) checkService(t *testing.T, name string) {
	running, want, _ := strings.Cut(e.do("inspect", "--format={{.State.Running}} {{.Config.Labels.expect}}", name), " ")
	if running != "true" {
		t.Fatalf("the container has stopped:\n%s", e.log(name))
	}
	e.Insist(t, "exec", name, "consul", "kv", "put", "a", "b")
	e.Insist(t, "healthcheck", "run", name)
	var self struct {
		DebugConfig struct {
			Datacenter, DataDir string
			ServerMode          bool
		}
	}
	harness.Eventually(t, "the agent's settings", func(ctx context.Context) error {
		pid, err := e.Try(ctx, "inspect", "--format={{.State.Pid}} {{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}", name)
		if err != nil {
			return err
		}
		pid, addr, _ := strings.Cut(pid, " ")
		for _, host := range []string{"127.0.0.1", addr} { // the agent may listen on only one of them
			var text string
			url := "http://" + host + ":8500/v1/agent/self"
			text, err = lab.Program{Path: "nsenter"}.Try(ctx, "-n", "-t", pid, "curl", "-sf", "--noproxy", "*", "-H", "X-Consul-Token: admin", url)
			if err == nil {
				return json.Unmarshal([]byte(text), &self)
			}
		}
		return err
	})
	c := self.DebugConfig
	role := map[bool]string{true: "server", false: "client"}[c.ServerMode]
	if got := strings.TrimSpace(fmt.Sprint(c.Datacenter, " ", role, " ", c.DataDir)); got != want {
		t.Errorf("the agent runs as %q, want %q", got, want)
	}
}
