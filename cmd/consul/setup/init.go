package setup

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"consul.internal/agent/identity"
	"consul.internal/cmd/consul/command"
	"consul.internal/internal/shell"
	"consul.internal/model/catalog"
	"consul.internal/model/trust"
)

// initRun is one run of "consul init".
type initRun struct {
	*setup
	caFile, keyFile  string
	archive, primary string
	join, services   command.List
	force            bool
}

func initCommand(a *command.App) *command.Command {
	c := a.New("consul init [options]", "Makes this machine the first server of a secure cluster",
		`Sets up a server with TLS, a gossip key, default deny, DNS and the web UI. It writes
/etc/consul.d/enrolment.hcl, starts the unit, and waits until DNS answers. The management
token goes into /etc/consul.token, which root's commands then use.

    $ sudo consul init -datacenter=fra

The package's default server keeps its data. The agent may register the services in its
files. Files that describe another cluster are refused. A second run changes nothing.
Add machines with "consul invite"; see docs/guides/enrolment.md.`)
	r := &initRun{setup: newSetup(c)}
	c.Flags.StringVar(&r.datacenter, "datacenter", "", "Name of the datacenter. Default: dc1.")
	c.Flags.StringVar(&r.domain, "domain", "", "DNS domain of all datacenters, which cannot be changed later. Default: consul.")
	c.Flags.Var(&r.services, "service", "Lets the agent register this service. May be repeated.")
	c.Flags.StringVar(&r.caFile, "ca", "", "With -existing: PEM file with the cluster's CA, or with an intermediate of it.")
	c.Flags.StringVar(&r.keyFile, "key", "", "With -existing: PEM file with the private key for -ca.")
	c.Flags.StringVar(&r.archive, "restore", "", "Use this snapshot to rebuild a site that has lost all its servers. "+
		"Its former servers are revoked; see docs/guides/rebuild.md.")
	c.Flags.StringVar(&r.primary, "primary", "", "With -restore: the primary datacenter. Required if there are several sites.")
	c.Flags.Var(&r.join, "join", "With -restore: a server of another datacenter, or for a branch the hub as HOST:PORT. May be repeated.")
	c.Flags.BoolVar(&r.force, "force", false, "With -restore: rebuild the site even if a former server answers, for example a stolen one. "+
		"Client agents and other sites then leave the former servers for good.")
	for _, name := range []string{"ca", "key"} {
		c.Requires("existing", name)
		c.Requires(name, "existing")
	}
	c.Requires("primary", "restore")
	c.Requires("join", "restore")
	c.Requires("force", "restore")
	c.Exclusive("existing", "restore", "datacenter")
	c.Exclusive("existing", "restore", "service")
	c.Exclusive("existing", "restore", "domain")
	c.NonEmpty("domain")
	c.ForArgument = func(word string) string { return "To name the datacenter, use -datacenter=" + shell.Word(word) + "." }
	c.Do = func(args []string) error {
		if err := command.NoArguments(args); err != nil {
			return err
		}
		r.datacenter = strings.ToLower(r.datacenter)
		if err := r.normalizeDomain(); err != nil {
			return err
		}
		uninvited := func(m *trust.Machine) bool { return m.Invitation == "" }
		if err := r.run(context.Background(), r.create, uninvited); err != nil {
			return command.Failure("Error: %s", err)
		}
		return nil
	}
	return c
}

func (r *initRun) normalizeDomain() error {
	if r.domain == "" {
		return nil
	}
	domain := catalog.Fold(strings.TrimSuffix(strings.TrimPrefix(r.domain, "."), "."))
	isInvalid := func(label string) bool { return !catalog.ValidDNSLabel(label) || strings.Trim(label, "-") != label }
	if len(domain) >= catalog.MaxDomain || slices.ContainsFunc(strings.Split(domain, "."), isInvalid) {
		return command.Failure("Error: -domain is %q: give a host name of fewer than %d bytes, such as svc.corp.example", r.domain, catalog.MaxDomain)
	}
	r.domain = domain
	return nil
}

func (r *initRun) create(ctx context.Context) error {
	if now := time.Now(); now.Year() < 2000 {
		return fmt.Errorf("this machine's clock says %s, so its certificates would be invalid: set the clock", now.Format(time.DateOnly))
	}
	if r.existing {
		return r.adopt()
	}
	if r.bind == "" {
		if err := r.chooseBind(); err != nil {
			return err
		}
	}
	if r.archive != "" {
		return r.restore(ctx)
	}
	return r.found()
}

// found sets up the first server of a new federation.
func (r *initRun) found() error {
	if err := r.checkNew(); err != nil {
		return err
	}
	switch {
	case exists(r.configFile()) && !exists(r.progressFile):
		return fmt.Errorf(`%s exists, but the machine's identity is lost: see "Enrol a machine again" in docs/guides/revoke.md`, r.configFile())
	case exists(filepath.Join(r.dataDir, "raft")) && !r.hasDefaultServer():
		return fmt.Errorf(`%s contains the data of another server: move it away, or see "An existing cluster" in docs/guides/enrol-existing.md`,
			r.dataDir)
	}
	id, err := r.newIdentity()
	if err != nil {
		return err
	}
	if err := r.saveProgress(progress{}); err != nil {
		return err
	}
	return r.install(&identity.EnrolResult{Identity: id, Primary: id.Self.Site.Datacenter}, "")
}
