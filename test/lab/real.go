package lab

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"path/filepath"
	"strings"
	"testing"

	"github.com/miekg/dns"

	"consul.internal/configs"
	"consul.internal/daemon"
	"consul.internal/internal/logx"
	"consul.internal/test/harness"
)

// Real is an agent in this process, on its own loopback address.
type Real struct {
	*Agent
	*API
	Addr string
	Args []string
}

// StartReal starts a server and waits until it is the leader and in the catalog.
func StartReal(t *testing.T, addr string, args ...string) *Real {
	t.Helper()
	n := Launch(t, addr, "", args...)
	harness.Await(t, "a leader in the catalog", func() bool {
		services, _, err := n.Client.Health().Service("consul", "", true, nil)
		return err == nil && len(services) == 1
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
	n := &Real{Addr: addr, Args: append([]string{"-bind=" + addr, "-client=" + addr, "-node=node-a"}, args...)}
	load := func() (*configs.Settings, error) {
		settings, _, err := configs.Load(n.Args, configs.SystemHost())
		return settings, err
	}
	log := harness.Good(logx.New(logx.Config{Level: level, Name: "agent"}, testWriter{t}))(t)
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

// Dig sends a query to the agent's DNS server.
func (n *Real) Dig(t *testing.T, name string, qtype uint16) *dns.Msg {
	t.Helper()
	m := new(dns.Msg).SetQuestion(name, qtype)
	r, _, err := new(dns.Client).ExchangeContext(t.Context(), m, netip.MustParseAddr(n.Addr).String()+":8600")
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

// LaunchWithACLs starts a server that denies by default. The client of the returned node
// uses rootToken, which has all permissions.
func LaunchWithACLs(t *testing.T, addr string, args ...string) *Real {
	t.Helper()
	n := Launch(t, addr, RootToken, append([]string{"-dev", "-hcl", RootedIn}, args...)...)
	harness.Await(t, "the first token", func() bool {
		_, _, err := n.Client.ACL().TokenReadSelf(nil)
		return err == nil
	})
	return n
}

// LaunchWithFile starts an agent with a configuration file. The returned function
// rewrites the file and reloads the agent.
func LaunchWithFile(t *testing.T, token, config string, args ...string) (*Real, func(string)) {
	t.Helper()
	path := harness.Write(t, filepath.Join(t.TempDir(), "a.hcl"), config)
	n := Launch(t, harness.Loopback(t), token, append(args, "-config-file="+path)...)
	harness.Await(t, "the servers", func() bool {
		leader, err := n.Client.Status().Leader()
		return err == nil && leader != ""
	})
	return n, func(config string) {
		t.Helper()
		harness.Write(t, path, config)
		if err := n.Client.Agent().Reload(); err != nil {
			t.Fatal(err)
		}
	}
}

// FromIP is a network that dials from one address, so that the test can find the
// connection in the log.
type FromIP string

func (f FromIP) Listen(context.Context, string) (net.Listener, error) {
	return nil, errors.ErrUnsupported
}

func (f FromIP) Dial(ctx context.Context, addr string) (net.Conn, error) {
	d := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(string(f))}}
	return d.DialContext(ctx, "tcp", addr)
}
