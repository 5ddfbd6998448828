package daemon_test

import (
	"context"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"consul.internal/configs"
	"consul.internal/daemon"
	"consul.internal/internal/logx"
	"consul.internal/test/harness"
	"github.com/hashicorp/consul/api"
	"github.com/miekg/dns"
)

// node is an agent in this process, on its own loopback address.
type node struct {
	*daemon.Daemon
	addr   string
	client *api.Client
	args   []string
}

// start starts a server and waits until it is the leader and in the catalog.
func start(t *testing.T, addr string, args ...string) *node {
	t.Helper()
	n := launch(t, addr, "", args...)
	harness.Await(t, "a leader in the catalog", func() bool {
		services, _, err := n.client.Health().Service("consul", "", true, nil)
		return err == nil && len(services) == 1
	})
	return n
}

// launch starts an agent without waiting for anything. The client of the returned node
// uses token.
func launch(t *testing.T, addr, token string, args ...string) *node {
	t.Helper()
	return launchAt(t, "DEBUG", addr, token, args...)
}

// launchAt is launch with another log level.
func launchAt(t *testing.T, level, addr, token string, args ...string) *node {
	t.Helper()
	args = append([]string{"-bind=" + addr, "-client=" + addr, "-node=node-a"}, args...)
	settings, _, err := configs.Load(args, configs.SystemHost())
	if err != nil {
		t.Fatal(err)
	}
	log, err := logx.New(logx.Config{Level: level, Name: "agent"}, testWriter{t})
	if err != nil {
		t.Fatal(err)
	}
	n := &node{addr: addr, args: args}
	n.Daemon, err = daemon.New(settings, daemon.Options{Logger: log.Logger, Monitor: log.Listen, Reload: func(context.Context) error {
		next, _, err := configs.Load(args, configs.SystemHost())
		if err != nil {
			return err
		}
		return n.Reload(next)
	}})
	if err != nil {
		t.Fatal(err)
	}
	if err := n.Open(t.Context()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := n.Close(); err != nil {
			t.Error(err)
		}
		_ = log.Close() // an error could only lose log lines
	})
	n.client, err = api.NewClient(&api.Config{Address: addr + ":8500", Token: token})
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// dig sends a query to the agent's DNS server.
func (n *node) dig(t *testing.T, name string, qtype uint16) *dns.Msg {
	t.Helper()
	m := new(dns.Msg).SetQuestion(name, qtype)
	r, _, err := new(dns.Client).ExchangeContext(t.Context(), m, netip.MustParseAddr(n.addr).String()+":8600")
	if err != nil {
		t.Fatalf("dig %s: %v", name, err)
	}
	return r
}

type testWriter struct{ t *testing.T }

func (w testWriter) Write(p []byte) (int, error) {
	w.t.Logf("%s", strings.TrimRight(string(p), "\n"))
	return len(p), nil
}

func write(t *testing.T, path, text string) string {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}
