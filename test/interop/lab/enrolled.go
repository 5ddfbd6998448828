//go:build interop

package lab

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"consul.internal/test/harness"
)

// Init founds dc1 with "consul init", and starts its server. The agent's Token is the management token.
func Init(t *testing.T, node string) *harness.Agent {
	t.Helper()
	a := prepare(t, "init", "-node="+node, "-datacenter=dc1")
	a.Token = strings.TrimSpace(string(harness.Good(os.ReadFile(filepath.Join(a.Dir, "token")))(t)))
	startPrepared(t, a)
	return a
}

// Enroll starts an agent with an invitation from the server, and with further settings. The flags are those of "consul invite".
func Enroll(t *testing.T, server *harness.Agent, node, settings string, flags ...string) *harness.Agent {
	t.Helper()
	invitation := Consul(t, server, append([]string{"invite"}, flags...)...)
	a := prepare(t, "enroll", "-node="+node, "-file="+File(t, "invitation", invitation))
	a.Token = server.Token
	harness.Write(t, filepath.Join(a.Dir, "config", "test.hcl"), settings)
	startPrepared(t, a)
	return a
}

// prepare runs a command that writes the directory of a new agent.
func prepare(t *testing.T, args ...string) *harness.Agent {
	t.Helper()
	a := &harness.Agent{Binary: harness.Binary(t), Addr: harness.Loopback(t), Dir: filepath.Join(t.TempDir(), "agent")}
	harness.Good(Program{Path: a.Binary}.Try(t.Context(), append(args, "-dir="+a.Dir, "-bind="+a.Addr)...))(t)
	return a
}

func startPrepared(t *testing.T, a *harness.Agent) {
	t.Helper()
	a.Start(t, "-config-dir=config")
	a.AwaitLeader(t)
	Consul(t, a, "acl", "token", "list")
}
