package migrate

import (
	"context"

	"consul.internal/cmd/consul/command"
	"consul.internal/cmd/consul/migrate/takeover"
	"consul.internal/configs"
	"consul.internal/internal/client/consulhttp"
	"consul.internal/internal/shell"
)

func agentCommand(a *command.App) *command.Command {
	c := a.New("consul migrate agent [options]", "Converts this machine's Consul agent",
		`Reads the old agent's configuration and data directory, reports any differences, and
writes both for a client agent of the new cluster. It has the same node name and ID,
tokens, services and checks, including those registered through the API.

    $ consul migrate agent -config-dir=/etc/consul.d -with=new-cluster.hcl

The old files stay unchanged, and no agent is stopped or started. To undo, stop the
new agent and start the old one. Settings that the old agent gets as flags, such as
-node or -bind, must go in a file passed to -with.
With ACLs, the tokens of services and checks are first checked at -new-http-addr.
Exit code 0: done; 1: an error, nothing was written; 2: done, but some registrations
could not be converted.`)
	o := takeover.Options{Host: configs.SystemHost()}
	list := func(to *[]string, name, usage string) {
		c.Flags.Func(name, usage+" May be repeated.", func(v string) error { *to = append(*to, v); return nil })
	}
	list(&o.Config, "config-dir", "The old agent's directory of configuration files. Default: /etc/consul.d.")
	list(&o.Config, "config-file", "A configuration file of the old agent.")
	list(&o.With, "with", "File with settings of the new cluster, such as encrypt and retry_join, which take precedence.")
	list(&o.Join, "retry-join", "Agent to join in the new cluster.")
	c.Flags.StringVar(&o.DataDir, "data-dir", "", "The old agent's data directory. Default: its data_dir.")
	c.Flags.StringVar(&o.NewConfigDir, "new-config-dir", "/etc/consul@new.d",
		"Directory for the new configuration; must be empty or not exist yet.")
	c.Flags.StringVar(&o.NewDataDir, "new-data-dir", "/var/lib/consul@new",
		"The new agent's data directory; must be empty or not exist yet.")
	c.Flags.BoolVar(&o.DryRun, "dry-run", false, "Report the differences without writing anything.")
	c.Flags.BoolVar(&o.Force, "force", false, "Convert even if the new cluster does not know a token, or was not asked.")
	var address string
	var tls consulhttp.TLS
	c.Flags.StringVar(&address, "new-http-addr", "", "HTTP address of an agent of the new cluster, for checking the tokens.")
	c.Flags.StringVar(&tls.CAFile, "new-ca-file", "", "CA file for verifying that agent's certificate.")
	c.Flags.StringVar(&tls.CertFile, "new-client-cert", "", "Client certificate file, if that agent requires one.")
	c.Flags.StringVar(&tls.KeyFile, "new-client-key", "", "Private key file for -new-client-cert.")
	c.Flags.StringVar(&tls.ServerName, "new-tls-server-name", "", "Name expected in that agent's certificate.")
	for _, name := range []string{"new-ca-file", "new-client-cert", "new-client-key", "new-tls-server-name"} {
		c.Requires(name, "new-http-addr")
	}
	c.Do = func(args []string) error {
		if err := command.NoArguments(args); err != nil {
			return err
		}
		if len(o.Config) == 0 {
			o.Config = []string{"/etc/consul.d"}
		}
		r, err := convert(o, address, tls)
		if err != nil {
			return command.Failure("Error converting the agent: %s", err)
		}
		c.Table([][]string{
			{"Node " + r.Node, "Services", "Checks"},
			row("from files", r.FileServices, r.FileChecks),
			row("from the API", r.APIServices, r.APIChecks),
		})
		for _, text := range r.Differences {
			c.Say("Differs: %s", text)
		}
		for _, text := range r.Lost {
			c.Fail("A service or check was not converted; register it again: %s", text)
		}
		if o.DryRun {
			c.Say("Dry run: nothing was written.")
		} else {
			c.Say("Wrote %s and %s. Stop the old agent, then start: consul agent -config-dir=%s",
				o.NewConfigDir, o.NewDataDir, shell.Word(o.NewConfigDir))
		}
		if len(r.Lost) > 0 {
			return command.Exit(2)
		}
		return nil
	}
	return c
}

// convert converts the agent's configuration and data. If address is not empty, it names an agent of the new cluster at which the
// ACL tokens are checked.
func convert(o takeover.Options, address string, tls consulhttp.TLS) (*takeover.Report, error) {
	if address != "" {
		url, err := consulhttp.ParseAddress(address)
		if err != nil {
			return nil, err
		}
		transport, err := tls.Transport(nil)
		if err != nil {
			return nil, err
		}
		defer transport.CloseIdleConnections()
		o.Cluster = &consulhttp.Client{URL: url, Transport: transport}
	}
	return takeover.Run(context.Background(), o)
}
