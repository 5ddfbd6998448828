package upgrade_test

import (
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"consul.internal/test/harness"
	"consul.internal/test/lab"
)

// TestRollingUpgradeWait checks that agents of the former release take part in a wait and in "consul lookups".
func TestRollingUpgradeWait(t *testing.T) {
	former, newer := formerBinary(t), harness.Binary(t)
	leader := lab.Spawn(t, newer, harness.Loopback(t), t.TempDir())
	leader.AwaitLeader(t)
	follower := lab.Spawn(t, former, harness.Loopback(t), t.TempDir(), "-node=follower", "-bootstrap-expect=0", "-retry-join="+leader.Addr)
	far := lab.Spawn(t, former, harness.Loopback(t), t.TempDir(), "-datacenter=dc2", "-retry-join-wan="+leader.Addr)
	client := &harness.Agent{Binary: former}
	client.Start(t, "-node=client", "-data-dir=data", "-retry-join="+leader.Addr)
	client.AwaitLeader(t)
	follower.AwaitLeader(t)
	awaitText(t, leader.Agent, "/v1/status/leader?dc=dc2", far.Addr)
	awaitText(t, leader.Agent, "/v1/catalog/nodes", `"client"`)
	// The catalog lists the client before it has its session, and a new leader needs some time to learn of all datacenters.
	harness.Await(t, "the leader to reach all agents", func() bool {
		cmd := exec.CommandContext(t.Context(), newer, "lookups", "consul", "-http-addr="+leader.Addr+":8500")
		out, _ := cmd.Output() // the exit code is 4 before and after
		return len(out) > 0 && !regexp.MustCompile(`connected to no server|may not know all`).Match(out)
	})

	run := func(at *harness.Agent, line string, exit int, texts ...string) {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), newer, append(strings.Fields(line), "-http-addr="+at.Addr+":8500")...)
		out, _ := cmd.CombinedOutput() // the exit code is checked
		words := strings.Join(strings.Fields(string(out)), " ")
		if got := cmd.ProcessState.ExitCode(); got != exit || slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(words, text) }) {
			t.Errorf("%v: got the exit code %d, want %d and %q in:\n%s", cmd.Args, got, exit, texts, out)
		}
	}
	const drain = "drain -node=client -for=1h -wait -datacenter="
	for _, at := range []*harness.Agent{client, follower.Agent, leader.Agent} {
		run(at, "lookups consul", 4, "at 4 agents", "began to record within the period")
		run(at, drain+"dc1", 0, "4 of 4 agents")
	}
}
