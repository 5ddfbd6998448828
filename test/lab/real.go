package lab

import (
	"context"
	"strings"
	"sync"
	"testing"

	"consul.internal/configs"
	"consul.internal/daemon"
	"consul.internal/internal/logx"
	"consul.internal/test/harness"
)

// Real is an agent in this process, on its own loopback address and in real time. It is only for tests that need the kernel.
type Real struct {
	*Agent
	*API
	Addr string
	log  *testWriter
}

// Logged returns all that the agent has logged.
func (n *Real) Logged() string {
	n.log.mu.Lock()
	defer n.log.mu.Unlock()
	return n.log.text.String()
}

// StartReal starts a server and waits until it is the leader and in the catalog.
func StartReal(t *testing.T, addr string, args ...string) *Real {
	t.Helper()
	n := Launch(t, addr, "", args...)
	harness.Eventually(t, "a leader in the catalog", func(context.Context) error {
		servers, _, err := n.Client.Health().Service("consul", "", true, nil)
		return Unless(len(servers) == 1, "got %d servers, %v; want 1", len(servers), err)
	})
	return n
}

// Launch starts an agent without waiting for anything. The client of the returned node
// uses token.
func Launch(t *testing.T, addr, token string, args ...string) *Real {
	t.Helper()
	return LaunchAt(t, "DEBUG", addr, token, args...)
}

// LaunchAt is Launch with another log level.
func LaunchAt(t *testing.T, level, addr, token string, args ...string) *Real {
	t.Helper()
	n := &Real{Addr: addr, log: &testWriter{t: t}}
	args = append([]string{"-bind=" + addr, "-client=" + addr, "-node=node-a"}, args...)
	load := func() (*configs.Settings, error) {
		settings, _, err := configs.Load(args, configs.SystemHost())
		return settings, err
	}
	log := harness.Good(logx.New(logx.Config{Level: level, Name: "agent"}, n.log))(t)
	n.Agent = harness.Good(Open(t.Context(), harness.Good(load())(t), daemon.Options{Logger: log.Logger, Monitor: log.Listen}, load))(t)
	t.Cleanup(func() {
		if err := n.Close(); err != nil {
			t.Error(err)
		}
		_ = log.Close() // an error could only lose log lines
	})
	n.API = realAPI(t, addr, token)
	return n
}

type testWriter struct {
	t    *testing.T
	mu   sync.Mutex
	text strings.Builder
}

func (w *testWriter) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.text.Write(p)
	w.t.Logf("%s", strings.TrimRight(string(p), "\n"))
	return len(p), nil
}

// LaunchWithACLs starts a server that denies by default. The client of the returned node
// uses RootToken, which has all permissions.
func LaunchWithACLs(t *testing.T, addr string, args ...string) *Real {
	t.Helper()
	n := Launch(t, addr, RootToken, append([]string{"-dev", "-hcl", RootedIn}, args...)...)
	harness.Eventually(t, "the first token", func(context.Context) error {
		_, _, err := n.Client.ACL().TokenReadSelf(nil)
		return err
	})
	return n
}
