package federation

import (
	"net/url"

	"consul.internal/cmd/consul/command"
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
one of its servers: consul join -wan ADDRESS.`).WithClient(true)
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
		return nil
	}
	return c
}
