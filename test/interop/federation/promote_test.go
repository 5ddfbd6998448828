//go:build interop

package federation

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"consul.internal/test/harness"
	"consul.internal/test/interop/lab"
)

const promoteToken = "0b8f5d1e-6c1a-4f0e-9a55-3d2b7c9e4a10"

// promoteAgent is an agent whose files name dc1 as the primary, and are never edited.
type promoteAgent struct {
	harness.Agent
	flags []string
}

func startPromoteAgent(t *testing.T, datacenter, node, acl string, flags ...string) *promoteAgent {
	a := &promoteAgent{flags: append(flags, "-datacenter="+datacenter, "-node="+node, "-data-dir=data", "-retry-interval-wan=1s",
		"-retry-interval=1s", "-encrypt=pUqJrVyVRj5jsiYEkM/tFQYfWyJIv4s3XkvDwy7Cu5s=", `-hcl=primary_datacenter = "dc1"`,
		`-hcl=acl { enabled = true, default_policy = "deny", enable_token_persistence = true, `+acl+` }`)}
	a.Start(t, a.flags...)
	return a
}

func (a *promoteAgent) cli() lab.Program {
	return lab.Program{Path: a.Binary, Env: []string{"CONSUL_HTTP_ADDR=" + a.Addr + ":8500", "CONSUL_HTTP_TOKEN=" + promoteToken}}
}

// shows waits until a command prints text that matches the pattern, whatever its exit code.
func (a *promoteAgent) shows(t *testing.T, pattern string, args ...string) {
	t.Helper()
	harness.Eventually(t, strings.Join(args, " "), func(ctx context.Context) error {
		if out, err := a.cli().Try(ctx, args...); !regexp.MustCompile(pattern).MatchString(out) {
			return fmt.Errorf("no %q in %q: %v", pattern, out, err)
		}
		return nil
	})
}

// byThePage runs a command of docs/guides/recovery.md once.
func (a *promoteAgent) byThePage(t *testing.T, command string) string {
	t.Helper()
	page, err := os.ReadFile("../../../docs/guides/recovery.md")
	if err != nil || !strings.Contains(string(page), "$ sudo consul "+command+"\n") {
		t.Fatalf("the page lacks \"consul %s\": %v", command, err)
	}
	out, err := a.cli().Try(t.Context(), strings.Fields(command)...)
	lab.Must(t, err)
	t.Logf("$ consul %s\n%s", command, out)
	return out
}

func TestPromote(t *testing.T) {
	one := startPromoteAgent(t, "dc1", "one", fmt.Sprintf("tokens { initial_management = %q }", promoteToken), "-server", "-bootstrap")
	one.cli().Insist(t, "acl", "token", "read", "-self")
	const leaked = "11111111-2222-4333-8444-555555555555"
	one.cli().Insist(t, "acl", "token", "create", "-accessor="+leaked, "-description=leaked", "-node-identity=n:dc1")
	replica := fmt.Sprintf("enable_token_replication = true, tokens { replication = %q }", promoteToken)
	flags := []string{"-server", "-bootstrap-expect=3", "-retry-join-wan=" + one.Addr}
	two := startPromoteAgent(t, "dc2", "two-1", replica, flags...)
	for _, node := range []string{"two-2", "two-3"} {
		startPromoteAgent(t, "dc2", node, replica, append([]string{"-retry-join=" + two.Addr}, flags...)...)
	}
	three := startPromoteAgent(t, "dc3", "three", replica, "-server", "-bootstrap", "-retry-join-wan="+one.Addr)
	for _, a := range []*promoteAgent{two, three} {
		a.shows(t, "leaked", "acl", "token", "list")
		a.shows(t, `(?s)dc.*dc.*dc`, "catalog", "datacenters")
	}

	// The primary revokes a token while nobody reaches it, and is then destroyed.
	one.Kill(t)
	apart := &promoteAgent{Agent: harness.Agent{Dir: one.Dir}}
	apart.Start(t, append([]string{"-serf-wan-port=-1"}, one.flags...)...)
	apart.cli().Insist(t, "acl", "token", "delete", "-accessor-id="+leaked)
	apart.Kill(t)

	began := time.Now()
	if out := two.byThePage(t, "federation promote -dry-run"); !regexp.MustCompile(`ACL tokens +3 +at most`).MatchString(out) {
		t.Error("the command does not show the age of the tokens")
	}
	if _, err := two.cli().Try(t.Context(), "federation", "promote"); err == nil || !strings.Contains(err.Error(), "not confirmed") {
		t.Fatalf("without a confirmation: %v", err)
	}
	two.byThePage(t, "federation promote -yes")
	machine := startPromoteAgent(t, "dc3", "web-1", "", "-retry-join="+three.Addr)
	machine.AwaitLeader(t)
	machine.cli().Insist(t, "acl", "agent-token", "web-1")
	three.shows(t, "web-1", "catalog", "nodes")
	t.Logf("the new machine is in the catalog %s after the loss", time.Since(began).Round(100*time.Millisecond))
	self, err := machine.Call(t.Context(), "GET", "/v1/agent/self?token="+promoteToken, "")
	if err != nil || !regexp.MustCompile(`"PrimaryDatacenter": ?"dc2"`).MatchString(self) {
		t.Errorf("the new machine does not know its primary: %v", err)
	}

	one.Start(t, one.flags...)
	for _, command := range [][]string{{"federation", "status"}, {"doctor"}} {
		one.shows(t, `never copied.*1 are deletions.*uncopied-changes-dc1`, command...)
	}
	two.shows(t, "never copied", "federation", "status")
	files, err := filepath.Glob(filepath.Join(one.Dir, "data", "uncopied-changes-dc1-*.json"))
	if err != nil || len(files) != 1 {
		t.Fatalf("saved files: %v, %v", files, err)
	}
	text, err := os.ReadFile(files[0])
	lab.Must(t, err)
	if !regexp.MustCompile(`"ID": "`+leaked+`",\s+"Change": "deleted"`).Match(text) || strings.Count(string(text), `"Change"`) != 1 {
		t.Errorf("the saved changes: %s", text)
	}
	for _, a := range []*promoteAgent{one, two, three} {
		a.shows(t, "leaked", "acl", "token", "list")
		a.shows(t, "web-1", "acl", "token", "list")
	}
	one.byThePage(t, "federation accept dc2")
}
