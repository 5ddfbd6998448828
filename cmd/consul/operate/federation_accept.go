package operate

import (
	"net/url"

	"consul.internal/cmd/consul/command"
)

func federationAcceptCommand(a *command.App) *command.Command {
	c := a.New("consul federation accept [options] DATACENTER", "Accepts the data of a rebuilt datacenter",
		`Says that a datacenter was rebuilt on purpose, and that no restore of its former data
will come. Run it in each of the other datacenters. It needs operator:write.

A secondary datacenter stops its replication when the primary returns with other data.
Accepting the primary lets the replication continue: it deletes the tokens, policies,
roles and config entries that the primary lacks. These may be the last copies, so run
"consul snapshot save" first.`).WithClient(true)
	c.Do = func(args []string) int {
		if len(args) != 1 {
			return c.UsageError("The name of one datacenter must be specified.")
		}
		client, ok := c.Open()
		if !ok {
			return 1
		}
		var out struct{ Replicates bool }
		if _, err := client.Raw().Write("/v1/operator/federation/accept/"+url.PathEscape(args[0]), nil, &out, nil); err != nil {
			c.Fail("Error accepting datacenter %s: %s", args[0], err)
			return 1
		}
		c.Say("The present data of datacenter %s are accepted.", args[0])
		if out.Replicates {
			c.Say("Replication continues, and replaces the copies of the former data.")
		}
		return 0
	}
	return c
}
