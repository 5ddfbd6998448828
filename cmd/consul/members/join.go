package members

import (
	"github.com/hashicorp/consul/api"

	"consul.internal/cmd/consul/command"
)

func joinCommand(a *command.App) *command.Command {
	c := a.New("consul join [options] address ...", "Makes the agent join a cluster",
		"Makes a running agent join a cluster through the given addresses. One member\nthat answers is enough. "+
			"To join at every start, set retry_join in the configuration.\n\n"+
			"On an enrolled machine, root can give the address of a server even while the agent\nreaches none. The agent remembers it.").WithClient(false)
	wan := c.Flags.Bool("wan", false, "Join the WAN pool, which connects datacenters. The agent must be a server.")
	c.Do = func(args []string) error {
		if len(args) == 0 {
			return c.UsageError("At least one address to join must be specified.")
		}
		client, err := c.Open()
		if err != nil {
			return err
		}
		joined := 0
		for _, addr := range args {
			if err := client.Agent().Join(addr, *wan); err != nil {
				c.Fail("Error joining address '%s': %s", addr, err)
				continue
			}
			joined++
		}
		if joined == 0 {
			return command.Failure("Failed to join any nodes.")
		}
		c.Say("Successfully joined cluster by contacting %d nodes.", joined)
		return nil
	}
	return c
}

func forceLeaveCommand(a *command.App) *command.Command {
	c := a.New("consul force-leave [options] name", "Removes a failed member from the cluster",
		`Marks a failed member as left: other agents stop contacting it, and a server is
removed from the raft cluster. A member that is running stays. The command warns if
it has changed nothing, and still exits with 0.

If the agent is a server, NAME.DATACENTER selects a server of another datacenter.`).WithClient(false)
	prune := c.Flags.Bool("prune", false, "Also remove the member from the list of members, even if it has already left.")
	wan := c.Flags.Bool("wan", false, "Apply to the WAN pool only.")
	c.Do = func(args []string) error {
		if len(args) != 1 {
			return c.UsageError("A single node name must be specified to force leave.")
		}
		client, err := c.Open()
		if err != nil {
			return err
		}
		if err := client.Agent().ForceLeaveOptions(args[0], api.ForceLeaveOpts{Prune: *prune, WAN: *wan}, nil); err != nil {
			return command.Failure("Error force leaving: %s", err)
		}
		return nil
	}
	return c
}
