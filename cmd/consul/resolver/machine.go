package resolver

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/hashicorp/consul/api"
	"github.com/miekg/dns"

	"consul.internal/cmd/consul/agentunit"
	"consul.internal/cmd/consul/command"
	"consul.internal/configs"
	"consul.internal/dnsserver/routing"
	"consul.internal/internal/hclconf"
	"consul.internal/internal/untrusted"
	"consul.internal/model/condition"
)

const (
	configDir = "/etc/consul.d"
	dataDir   = "/var/lib/consul"
	// ConfigName is the file in the agent's configuration directory that contains the machine's name servers as recursors.
	ConfigName = "machine-resolver.hcl"

	agentUnit, linkUnit = "consul.service", "consul-resolver.service"
	// runTimeout exceeds the time that systemd gives the agent to stop and to start.
	runTimeout = 5 * time.Minute
)

// Machine is the machine whose resolver is changed or checked. Tests replace its fields.
type Machine struct {
	Root string // the directory that contains /etc, /run and /var
	// Run runs a program without a shell, and returns its standard output.
	Run func(ctx context.Context, program string, args ...string) (string, error)

	say      func(format string, args ...any)
	outside  func(ctx context.Context, servers []string) outcome
	ask      func(ctx context.Context, servers []string, name string, qtype uint16) *dns.Msg
	lacksTCP func(ctx context.Context, domain string) bool     // whether systemd-resolved reaches the agent only over UDP
	unloaded func(ctx context.Context) condition.Configuration // how the running agent differs from its files
	portFree func() bool                                       // whether the agent could listen on port 53
}

// ThisMachine returns the machine on which the process runs. app may be nil if the machine is only checked.
func ThisMachine(app *command.App) *Machine {
	unloaded := func(ctx context.Context) (c condition.Configuration) {
		ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
		defer cancel()
		if client, err := app.New("", "", "").WithClient(false).Open(); err == nil { // without an answer, only the files are checked
			_, _ = client.Raw().Query("/v1/agent/configuration", &c, new(api.QueryOptions).WithContext(ctx))
		}
		return c
	}
	return &Machine{
		Root: "/", Run: run, say: app.Say, outside: askOutside, ask: askServers,
		lacksTCP: resolvedLacksTCP, unloaded: unloaded, portFree: portFree,
	}
}

func run(ctx context.Context, program string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, runTimeout)
	defer cancel()
	var stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Env, cmd.Stderr = append(os.Environ(), "SYSTEMD_COLORS=0", "LC_ALL=C"), &stderr
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf(`"%s %.60s" failed (%s)`, program, strings.Join(args, " "),
			cmp.Or(strings.Join(strings.Fields(stderr.String()), " "), err.Error()))
	}
	return string(out), err
}

// portFree reports false if a program has port 53. A user who may not listen there cannot tell.
func portFree() bool {
	udp, err := net.ListenPacket("udp", agentOnPort53)
	if err != nil {
		return errors.Is(err, fs.ErrPermission)
	}
	defer udp.Close()
	tcp, err := net.Listen("tcp", agentOnPort53)
	return err == nil && tcp.Close() == nil
}

func (m *Machine) path(name string) string { return filepath.Join(m.Root, name) }

// read returns the content of a file, or "" if it cannot be read. It follows no link in configDir, which the agent's user may own.
func (m *Machine) read(name string) string {
	var text []byte
	if filepath.Dir(name) == configDir {
		text, _ = untrusted.ReadFile(m.path(name), hclconf.MaxInput)
	} else {
		text, _ = os.ReadFile(m.path(name))
	}
	return string(text)
}

func (m *Machine) exists(name string) bool {
	_, err := os.Lstat(m.path(name))
	return err == nil
}

func (m *Machine) systemctl(ctx context.Context, args ...string) error {
	_, err := m.Run(ctx, "systemctl", args...)
	return err
}

func (m *Machine) active(ctx context.Context, unit string) bool {
	return m.systemctl(ctx, "is-active", "--quiet", unit) == nil
}

// agentSettings returns the configuration of the package's agent.
func (m *Machine) agentSettings() (*configs.Settings, error) {
	in := &configs.Input{Files: []string{m.path(configDir)}, Fragments: []string{fmt.Sprintf("data_dir = %q", m.path(dataDir))}, CheckOnly: true}
	s, _, err := configs.Resolve(in, configs.SystemHost())
	if err != nil {
		return nil, fmt.Errorf("the agent's configuration must be corrected first: %w", err)
	}
	return s, nil
}

// refuseRestart returns an error if a restart would also apply the operator's edits, which may keep the agent from starting.
func (m *Machine) refuseRestart(ctx context.Context) error {
	if _, err := m.agentSettings(); err != nil {
		return err
	}
	ask := func(ctx context.Context, question, unit string) string {
		out, _ := m.Run(ctx, "systemctl", question, unit) // without an answer, nothing is found
		return out
	}
	if faults := agentunit.CheckRestart(ctx, ask, agentUnit); len(faults) > 0 {
		return fmt.Errorf("%s: %s", faults[0].Text, faults[0].Next())
	}
	switch c := m.unloaded(ctx); {
	case c.StartError != "":
		return fmt.Errorf("the agent's configuration must be corrected first: %s", c.StartError)
	case len(c.NeedRestart) > 0:
		return fmt.Errorf("the agent has not applied the changes to %s: restart it first", strings.Join(c.NeedRestart, ", "))
	}
	return nil
}

// request is the content of root's file that records that the resolver is on. See routing.LinkRequest and routing.PortRequest.
type request struct {
	Server netip.AddrPort // the agent's DNS address
	Domain string
}

func (r request) String() string {
	text, _ := json.Marshal(r) // its fields cannot fail
	return string(text) + "\n"
}

func (m *Machine) readRequest(name string) (r request, ok bool) {
	err := json.Unmarshal([]byte(m.read(name)), &r)
	return r, err == nil && r.Server.IsValid() && routing.ValidName(r.Domain)
}

// IsOn reports whether the operator has turned the resolver on.
func (m *Machine) IsOn() bool {
	return m.exists(routing.LinkRequest(dataDir)) || m.exists(routing.PortRequest(dataDir))
}
