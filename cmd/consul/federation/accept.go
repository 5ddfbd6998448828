package federation

import (
	"net/url"

	"consul.internal/cmd/consul/command"
)

func federationAcceptCommand(a *command.App) *command.Command {
	c := a.New("consul federation accept [options] DATACENTER", "Accepts the data of a rebuilt datacenter",
		`Says that a datacenter was rebuilt on purpose, and that no restore of its former data
will come. Agents everywhere then stop answering its former names. It needs operator:write.

If a second cluster has the datacenter's name, all datacenters use it from now on in
place of the known one. "consul federation status" lists such clusters.

A secondary datacenter stops its replication when the primary returns with other data.
Accepting the primary in that secondary lets the replication continue: it deletes the
tokens, policies, roles and config entries that the primary lacks. These may be the last
copies, so run "consul snapshot save" first.

After a promotion, accepting the new primary makes this datacenter follow it without
verifying the promoting token; that needs acl:write too. It also ends the report of
changes that were never copied.`).WithClient(true)
	c.Narrowing("datacenter")
	c.Do = func(args []string) error {
		if len(args) != 1 {
			return c.UsageError("The name of one datacenter must be specified.")
		}
		client, err := c.Open()
		if err != nil {
			return err
		}
		var out struct {
			Replicates bool
			Cluster    string
			NamesKept  string
			Follows    bool
			OnlyHere   bool
		}
		if _, err := client.Raw().Write("/v1/operator/federation/accept/"+url.PathEscape(args[0]), nil, &out, nil); err != nil {
			return command.Failure("Error accepting datacenter %s: %s", args[0], err)
		}
		if out.Follows {
			c.Say("Datacenter %s is the primary of this one now.", args[0])
			return nil
		}
		if out.Cluster != "" {
			c.Say("Datacenter %s is the cluster %s.", args[0], out.Cluster)
		}
		if out.NamesKept == "" {
			c.Say("The present data of datacenter %s are accepted.", args[0])
		}
		if out.Replicates {
			c.Say("Replication continues, and replaces the copies of the former data.")
		}
		if out.OnlyHere {
			c.Say("A branch accepts only for itself. To end the former names of %s, also run the command outside of branches.", args[0])
		}
		if out.NamesKept != "" {
			return command.Failure("Error telling datacenter %s, whose former names are therefore still answered; repeat the command: "+
				"%s",
				args[0], out.NamesKept)
		}
		return nil
	}
	return c
}
