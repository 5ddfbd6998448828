package main

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/consul/api"

	"consul.internal/acl"
)

// TestAgentToken checks consul acl agent-token at an agent that denies by default, with names
// that identities would reject.
func TestAgentToken(t *testing.T) {
	const root = "11111111-1111-4111-8111-111111111111"
	const config = `acl { enabled = true, default_policy = "deny", tokens { initial_management = "` + root + `" } }
		services = [{ name = "Web" }, { name = "own", token = "99999999-9999-4999-8999-999999999999" }]
		check { name = "disk", ttl = "1h" }
	`
	agent, file := startDev(t, config, "-node=N.example")
	if got := agent.state(); got != stateReady {
		t.Fatalf("first state %q", got)
	}
	t.Setenv("CONSUL_HTTP_ADDR", agent.addr)
	t.Setenv("CONSUL_HTTP_TOKEN", root)
	until(t, "global-management", "acl", "token", "read", "-self")
	run := func(line string, want int, parts ...string) string {
		t.Helper()
		code, out, errs := execute(t, strings.Fields(line)...)
		for _, part := range append(parts, "") {
			if code != want || !strings.Contains(out+errs, part) {
				t.Fatalf("%s: exit %d, want %d and %q in\n%s%s", line, code, want, part, out, errs)
			}
		}
		return out + errs
	}
	client, err := api.NewClient(api.DefaultConfig())
	if err != nil {
		t.Fatal(err)
	}
	refused := func(want string) { // the faults of consul doctor
		t.Helper()
		var review acl.Review
		_, err := client.Raw().Query("/v1/internal/acl/agent", &review, nil)
		var got []string
		for _, duty := range review.Duties {
			if duty.Refused {
				got = append(got, duty.What)
			}
		}
		if err != nil || strings.Join(got, ", ") != want {
			t.Errorf("refused: %q, %v; want %s", got, err, want)
		}
	}
	refused(`the agent's node, DNS, service "Web", service "own", check "disk"`)
	for _, bad := range [][]acl.Permission{{{Resource: 200, Access: acl.Read}}, slices.Repeat([]acl.Permission{{Access: acl.Read}}, acl.MaxQuestion+1)} {
		if _, err := client.Raw().Write("/v1/internal/acl/lacks", acl.Question{Permissions: bad}, nil, nil); err == nil ||
			!strings.Contains(err.Error(), "400") {
			t.Errorf("%d permissions like %d: %v", len(bad), bad[0].Resource, err)
		}
	}
	run("acl agent-token", 1, "Expected 1 argument")
	run("acl agent-token other", 1, `This is the agent of "N.example"`, "-http-addr")
	run("acl agent-token -token=anonymous N.example", 1, "Permission denied")
	first := run("acl agent-token N.example", 0, `service "Web"`, "will not survive a restart", `the token for service "own" is not valid`)
	if n := strings.Count(first, "Warning"); n != 2 {
		t.Errorf("%d warnings:\n%s", n, first)
	}
	run("acl agent-token N.example", 0, first)
	refused(`service "own"`)
	until(t, "Web", "catalog", "services")
	until(t, "disk", "watch", "-type=checks")

	if err := os.WriteFile(file, []byte(config+`service { name = "later" }`), 0o600); err != nil {
		t.Fatal(err)
	}
	run("reload", 0)
	run("acl agent-token N.example", 0, `service "later"`)
	until(t, "later", "catalog", "services")
	if list := run("acl token list", 0); strings.Count(list, "consul acl agent-token") != 1 {
		t.Errorf("want one token for the agent:\n%s", list)
	}
}
