package federation

import (
	"net/url"
	"strings"

	"github.com/hashicorp/consul/api"

	"consul.internal/cmd/consul/command"
	"consul.internal/internal/shell"
	"consul.internal/model/trust"
)

func federationCommand(a *command.App) *command.Command {
	return a.Parent("consul federation <subcommand> [options]", "Manages the known datacenters",
		`Datacenters are connected by "consul join -wan". A datacenter that no longer exists
must be removed.

    $ consul federation forget dc9`)
}

func federationForgetCommand(a *command.App) *command.Command {
	c := a.New("consul federation forget [options] DATACENTER", "Removes a datacenter that no longer exists",
		`Removes all servers of a datacenter from the WAN pool, in every other datacenter,
and rejects them from then on. Other servers stop contacting them, and the
datacenter's DNS names stop resolving.

Stop or disconnect the datacenter's servers first. To add the datacenter again, join
one of its servers from a server of another datacenter: consul join -wan ADDRESS.

An enrolled site stays enrolled. Its certificates and tokens remain valid, no new site
can take its name, and it may return by itself when its servers start. If it is gone
for good, run "consul revoke -site=DATACENTER" instead.`).WithClient(true)
	c.Narrowing("datacenter")
	c.Do = func(args []string) error {
		if len(args) != 1 {
			return c.UsageError("The name of one datacenter must be specified.")
		}
		client, err := c.Open()
		if err != nil {
			return err
		}
		if _, err := client.Raw().Write("/v1/operator/federation/forget/"+url.PathEscape(args[0]), nil, nil, nil); err != nil {
			return command.Failure("Error removing datacenter %s: %s", args[0], err)
		}
		c.Say("Datacenter %s is removed.", args[0])
		if site := strings.ToLower(args[0]); isEnrolled(client, site) {
			c.Fail("Warning: site %s is still enrolled, so its name stays taken, and it may return by itself when its servers start.\n"+
				"If it is gone for good, run: consul revoke -site=%s", site, shell.Word(site))
		}
		return nil
	}
	return c
}

// isEnrolled reports whether the agent lists an enrolled machine of the datacenter.
func isEnrolled(client *api.Client, datacenter string) bool {
	var machines []struct{ Value trust.Machine }
	_, _ = client.Raw().Query("/v1/"+trust.KindMachines, &machines, nil) // a cluster without enrolment has no list
	for _, m := range machines {
		if m.Value.Site.Datacenter == datacenter {
			return true
		}
	}
	return false
}
