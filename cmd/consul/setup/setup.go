package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/net/http/httpproxy"

	"consul.internal/agent/identity"
	"consul.internal/cmd/consul/command"
	"consul.internal/cmd/consul/resolver"
	"consul.internal/configs"
	"consul.internal/internal/durable"
	"consul.internal/internal/hclconf"
	"consul.internal/internal/untrusted"
	"consul.internal/model/trust"
)

// setup is one run of either command.
type setup struct {
	*command.Command
	dir, node, bind, datacenter string
	domain                      string
	existing, useResolver       bool
	firstAddress                netip.Addr // see saveFirstAddress

	*layout
	resolver *resolver.Machine
}

func newSetup(c *command.Command) *setup {
	s := &setup{Command: c.WithClient(false), resolver: resolver.ThisMachine(c.App)}
	c.Flags.StringVar(&s.dir, "dir", "", "Keep all files below this directory, and print the command that starts the agent. "+
		"This needs neither root nor systemd.")
	c.Flags.StringVar(&s.node, "node", "", "Name of this machine. Default: the host name.")
	c.Flags.StringVar(&s.bind, "bind", "", "Address at which other agents reach this machine, or a go-sockaddr template. "+
		"With -dir, a loopback address is also used for DNS and HTTP.")
	c.Flags.BoolVar(&s.useResolver, "resolver", false, `Also run "consul resolver on", which makes this machine resolve the agent's names.`)
	c.Flags.BoolVar(&s.existing, "existing", false, "Keep the configuration and the data of an agent whose cluster has TLS and ACLs. "+
		"The HTTP API options apply only with this flag.")
	c.NonEmpty("dir", "node", "bind", "datacenter", "file", "restore")
	c.Exclusive("dir", "resolver")
	for _, name := range []string{"node", "bind", "resolver"} {
		c.Exclusive("existing", name)
	}
	return s
}

// run calls create unless the machine has an identity, and then starts the agent.
// The function "repeats" reports whether the command requests the identity that the machine already has.
func (s *setup) run(ctx context.Context, create func(context.Context) error, repeats func(*trust.Machine) bool) (err error) {
	if s.layout, err = openLayout(s.dir); err != nil {
		return err
	}
	defer s.layout.close()
	id, err := identity.Inspect(s.identityDir)
	isNew := errors.Is(err, fs.ErrNotExist)
	switch {
	case isNew:
	case err != nil:
		return err
	case s.node != "" && s.node != id.Self.Name, s.datacenter != "" && s.datacenter != id.Self.Site.Datacenter, !repeats(&id.Self):
		return fmt.Errorf(`this machine is already %s: see "Enrol a machine again" in docs/guides/revoke.md`, describe(&id.Self))
	case s.domain != "" && s.domain != id.Ledger.Domain:
		return fmt.Errorf("this cluster already has the domain %s, which is permanent: set alt_domain for a second one", id.Ledger.Domain)
	case !exists(s.progressFile) && (!s.packaged || unitIsOn(ctx)):
		return s.repeat(ctx, id)
	}
	if s.useResolver {
		if err := s.resolver.Refusal(ctx); err != nil {
			return fmt.Errorf("%w. Nothing was changed; correct that, or leave out -resolver", err)
		}
	}
	if isNew {
		if err := s.checkDomain(ctx); err != nil {
			return err
		}
		if err := create(ctx); err != nil {
			return err
		}
	}
	return s.start(ctx)
}

// repeat finishes a run on a machine that is enrolled, and whose agent runs.
func (s *setup) repeat(ctx context.Context, id *trust.Identity) error {
	if s.useResolver && (!s.resolver.IsOn() || len(s.resolver.Check(ctx)) > 0) {
		s.Say("This machine is already %s.", describe(&id.Self))
		return s.resolver.On(ctx)
	}
	s.Say("This machine is already %s. Nothing was changed.", describe(&id.Self))
	s.Say(`To change its settings, edit %s. For a new identity, see "Enrol a machine again" in docs/guides/revoke.md.`, s.configFile())
	return nil
}

func describe(m *trust.Machine) string {
	role, site := "client agent", "datacenter"
	if m.Server {
		role = "server"
	}
	if m.Site.Branch {
		site = "branch"
	}
	return fmt.Sprintf("the %s %s of %s %s", role, m.Name, site, m.Site.Datacenter)
}

// settings returns the agent's configuration, and its warnings.
func (s *setup) settings() (*configs.Settings, []string, error) {
	args := []string{"-config-dir=" + s.configDir}
	if s.packaged {
		args = append(args, "-data-dir="+s.dataDir) // as the unit does
	}
	return configs.Load(args, configs.SystemHost())
}

// install writes the files of a new machine. The parameter "more" is added to the configuration.
func (s *setup) install(e *identity.EnrolResult, more string) error {
	config := fmt.Sprintf("data_dir           = %q\nbind_addr          = %q\n", s.dataDir, s.bind)
	if !s.packaged && isLoopback(s.bind) {
		config += fmt.Sprintf("client_addr        = %q\n", s.bind)
	}
	config += e.Config(s.identityDir) + "\nui_config {\n  enabled = true\n}\n" + more
	if !s.packaged && e.Identity.Self.Server { // the directory turns automatic backups on
		if err := durable.MkdirAll(s.dataDir + "-snapshots"); err != nil {
			return err
		}
	}
	if s.packaged && len(e.Hubs) > 0 {
		if err := saveProxy(filepath.Join(s.configDir, configs.EnvFile)); err != nil {
			return err
		}
	}
	if err := s.saveFirstAddress(); err != nil {
		return err
	}
	if err := s.saveToken(cmp.Or(e.Identity.Management, e.Identity.Secrets().ReadOnly)); err != nil {
		return err
	}
	return s.save(config, e.Identity)
}

// saveToken saves the token. It keeps a former token in another file, because that may be the only copy of a management token.
func (s *setup) saveToken(token string) error {
	if former, err := os.ReadFile(s.tokenFile); err == nil && strings.TrimSpace(string(former)) != token {
		aside := s.tokenFile + "." + formerName()
		if err := durable.Rename(s.tokenFile, aside); err != nil {
			return err
		}
		s.Say("The former token is now in %s.", aside)
	}
	return durable.WriteFile(s.tokenFile, []byte(token+"\n"))
}

// saveProxy adds this command's proxy to the unit's environment file. Only root reads the file, because the URL may contain a password.
func saveProxy(path string) error {
	env := httpproxy.FromEnvironment()
	if env.HTTPSProxy == "" {
		return nil
	}
	text, err := untrusted.ReadTarget(path, hclconf.MaxInput)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return durable.WriteFile(path, fmt.Appendf(text, "\nHTTPS_PROXY=%q\nNO_PROXY=%q\n", env.HTTPSProxy, env.NoProxy))
}
