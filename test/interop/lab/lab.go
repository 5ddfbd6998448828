//go:build interop

// Package lab runs a small datacenter and other people's programs beside it, for the tests that
// scripts/interop-programs.sh starts in a network namespace.
package lab

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/consul/api"

	"consul.internal/test/harness"
)

// Datacenter is one server and its client agents.
type Datacenter struct {
	Server *harness.Agent
	API    *api.Client // at the server, with Root
	Root   string      // a management token; "" without ACLs
}

// Both runs a test with a new datacenter twice: without ACLs, and with the default policy deny.
func Both(t *testing.T, test func(*testing.T, *Datacenter)) {
	t.Run("open", func(t *testing.T) { test(t, start(t, "")) })
	t.Run("acl", func(t *testing.T) { test(t, WithACLs(t)) })
}

// WithACLs starts a datacenter with the default policy deny.
func WithACLs(t *testing.T) *Datacenter { return start(t, "11111111-1111-4111-8111-111111111111") }

func start(t *testing.T, root string) *Datacenter {
	d := &Datacenter{Server: new(harness.Agent), Root: root}
	d.Server.Start(t, "-server", "-bootstrap", "-node=server", "-data-dir=data", d.acl(d.Root, "initial_management"))
	d.Server.AwaitLeader(t)
	var err error
	d.API, err = api.NewClient(&api.Config{Address: d.Server.Addr + ":8500", Token: d.Root})
	Must(t, err)
	harness.Eventually(t, "a write", func(context.Context) error {
		_, err := d.API.KV().Delete("none", nil)
		return err
	})
	return d
}

// acl returns the flag that gives an agent a token for itself, for DNS, and for further uses.
func (d *Datacenter) acl(token string, uses ...string) string {
	if d.Root == "" {
		return "-hcl=acl { enabled = false }"
	}
	var tokens strings.Builder
	for _, use := range append(uses, "agent", "dns") {
		fmt.Fprintf(&tokens, "%s = %q\n", use, token)
	}
	return fmt.Sprintf("-hcl=acl {\nenabled = true\ndefault_policy = \"deny\"\ntokens {\n%s}\n}", &tokens)
}

// Token creates a token with the given rules. Without ACLs it returns "".
func (d *Datacenter) Token(t *testing.T, name, rules string) string {
	t.Helper()
	if d.Root == "" {
		return ""
	}
	_, _, err := d.API.ACL().PolicyCreate(&api.ACLPolicy{Name: name, Rules: rules}, nil)
	Must(t, err)
	token, _, err := d.API.ACL().TokenCreate(&api.ACLToken{Policies: []*api.ACLLink{{Name: name}}}, nil)
	Must(t, err)
	return token.SecretID
}

// Client is a client agent.
type Client struct {
	harness.Agent
	flags []string
}

// Join starts a client agent with a token of its own, and further flags.
func (d *Datacenter) Join(t *testing.T, node string, flags ...string) *Client {
	t.Helper()
	rules := fmt.Sprintf(`node %q { policy = "write" } node_prefix "" { policy = "read" } service_prefix "" { policy = "read" }`, node)
	c := &Client{flags: []string{"-node=" + node, "-data-dir=data", "-retry-join=" + d.Server.Addr, d.acl(d.Token(t, node, rules))}}
	c.flags = append(c.flags, flags...)
	c.Restart(t)
	return c
}

// Restart starts the agent again after Kill.
func (c *Client) Restart(t *testing.T) {
	t.Helper()
	c.Start(t, c.flags...)
	c.AwaitLeader(t)
}

// Ports asks an agent for the SRV records of a name, and returns their sorted ports. A name that does not exist has none.
func Ports(ctx context.Context, a *harness.Agent, name string) ([]int, error) {
	r := net.Resolver{PreferGo: true, Dial: func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, a.Addr+":8600")
	}}
	_, records, err := r.LookupSRV(ctx, "", "", name+".")
	if e, ok := err.(*net.DNSError); ok && e.IsNotFound {
		return nil, nil
	}
	var ports []int
	for _, srv := range records {
		ports = append(ports, int(srv.Port))
	}
	slices.Sort(ports)
	return ports, err
}

// Program is a program with the environment that it needs.
type Program struct {
	Path string
	Env  []string
}

func (p Program) command(ctx context.Context, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, p.Path, args...)
	cmd.Env = append(os.Environ(), p.Env...)
	return cmd
}

// Try runs the program to its end, and returns its standard output.
func (p Program) Try(ctx context.Context, args ...string) (string, error) {
	var complaints strings.Builder
	cmd := p.command(ctx, args...)
	cmd.Stderr = &complaints
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%s %q: %w\n%s%s", filepath.Base(p.Path), args, err, out, &complaints)
	}
	return strings.TrimSpace(string(out)), err
}

// Insist repeats Try until it succeeds.
func (p Program) Insist(t *testing.T, args ...string) (out string) {
	t.Helper()
	harness.Eventually(t, filepath.Base(p.Path), func(ctx context.Context) (err error) {
		out, err = p.Try(ctx, args...)
		return err
	})
	return out
}

// Serve runs the program until the test ends. A failed test prints the end of its output.
func (p Program) Serve(t *testing.T, args ...string) *harness.Process {
	t.Helper()
	return harness.Serve(t, p.command(context.Background(), args...))
}

// CLI returns the consul command with the address and the token of an agent.
func CLI(a *harness.Agent) Program {
	return Program{Path: a.Binary, Env: []string{"CONSUL_HTTP_ADDR=" + a.Addr + ":8500", "CONSUL_HTTP_TOKEN=" + a.Token}}
}

// Consul repeats a command at an agent until it succeeds, and returns its standard output.
func Consul(t *testing.T, a *harness.Agent, args ...string) string {
	t.Helper()
	return CLI(a).Insist(t, args...)
}

// Put repeats a request until it succeeds: a new leader creates the management token a moment after its election.
func Put(t *testing.T, a *harness.Agent, path, body string) {
	t.Helper()
	harness.Eventually(t, path, func(ctx context.Context) error {
		_, err := a.Call(ctx, http.MethodPut, path, body)
		return err
	})
}

// File writes a temporary file and returns its path.
func File(t *testing.T, name, content string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	Must(t, os.WriteFile(path, []byte(content), 0o600))
	return path
}

// Must ends the test on an error.
func Must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
