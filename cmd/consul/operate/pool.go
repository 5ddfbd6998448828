package operate

import (
	"maps"
	"slices"
	"strings"

	"github.com/hashicorp/consul/api"

	"consul.internal/cmd/consul/command"
)

func joinCommand(a *command.App) *command.Command {
	c := a.New("consul join [options] address ...", "Makes the agent join a cluster",
		"Makes a running agent join a cluster through the given addresses. One member\nthat answers is enough. "+
			"To join at every start, set retry_join in the configuration.").WithClient(false)
	wan := c.Flags.Bool("wan", false, "Join the WAN pool, which connects datacenters. The agent must be a server.")
	c.Do = func(args []string) int {
		if len(args) == 0 {
			return c.UsageError("At least one address to join must be specified.")
		}
		client, ok := c.Open()
		if !ok {
			return 1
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
			c.Fail("Failed to join any nodes.")
			return 1
		}
		c.Say("Successfully joined cluster by contacting %d nodes.", joined)
		return 0
	}
	return c
}

func forceLeaveCommand(a *command.App) *command.Command {
	c := a.New("consul force-leave [options] name", "Removes a failed member from the cluster",
		`Marks a failed member as left: other agents stop contacting it, and a server is
removed from the raft cluster. A member that is alive joins again by itself.

If the agent is a server, NAME.DATACENTER selects a server of another datacenter.`).WithClient(false)
	prune := c.Flags.Bool("prune", false, "Also remove the member from the list of members, even if it has already left.")
	wan := c.Flags.Bool("wan", false, "Apply to the WAN pool only.")
	c.Do = func(args []string) int {
		if len(args) != 1 {
			return c.UsageError("A single node name must be specified to force leave.")
		}
		client, ok := c.Open()
		if !ok {
			return 1
		}
		if err := client.Agent().ForceLeaveOptions(args[0], api.ForceLeaveOpts{Prune: *prune, WAN: *wan}, nil); err != nil {
			c.Fail("Error force leaving: %s", err)
			return 1
		}
		return 0
	}
	return c
}

// maxRelay is the largest -relay-factor.
const maxRelay = 5

func keyringCommand(a *command.App) *command.Command {
	c := a.New("consul keyring [options]", "Manages the keys of gossip encryption",
		`Manages the cluster's gossip encryption keys. To replace a key, install the new
one, use it, and remove the old one:

    $ consul keyring -install="$NEW"
    $ consul keyring -use="$NEW"
    $ consul keyring -remove="$OLD"

The command changes all members of all pools, and fails if one of them fails. A key is
not removed while a member, even a failed one, may lack the new key. Afterwards, set
encrypt to the new key in every agent's configuration.`).WithClient(false)
	list := c.Flags.Bool("list", false, "List the installed keys.")
	listPrimary := c.Flags.Bool("list-primary", false, "List the keys that members encrypt with.")
	install := c.Flags.String("install", "", "Add this key on all members.")
	use := c.Flags.String("use", "", "Encrypt with this key on all members. It must be installed.")
	remove := c.Flags.String("remove", "", "Remove this key from all members. It must not be in use.")
	relay := c.Flags.Int("relay-factor", 0, "Number of other members that also relay each response, 0 to 5.")
	local := c.Flags.Bool("local-only", false, "List only the pool of the agent's datacenter.")
	c.Do = func(args []string) int {
		actions := 0
		for _, given := range []bool{*list, *listPrimary, *install != "", *use != "", *remove != ""} {
			if given {
				actions++
			}
		}
		switch {
		case !c.NoArguments(args):
			return 1
		case actions != 1:
			return c.UsageError("Exactly one of -list, -list-primary, -install, -use and -remove must be specified.")
		case *relay < 0 || *relay > maxRelay:
			c.Fail("Error parsing relay factor: %d is not in the range 0 to %d", *relay, maxRelay)
			return 1
		case *local && !*list && !*listPrimary:
			c.Fail("Error: -local-only can only be used with -list and -list-primary")
			return 1
		}
		client, ok := c.Open()
		if !ok {
			return 1
		}
		w := &api.WriteOptions{RelayFactor: uint8(*relay)}
		switch op := client.Operator(); {
		case *install != "":
			return keyringChange(c, "Installing new gossip encryption key...", op.KeyringInstall, *install, w)
		case *use != "":
			return keyringChange(c, "Changing primary gossip encryption key...", op.KeyringUse, *use, w)
		case *remove != "":
			return keyringChange(c, "Removing gossip encryption key...", op.KeyringRemove, *remove, w)
		default:
			return keyringList(c, op, &api.QueryOptions{RelayFactor: uint8(*relay), LocalOnly: *local}, *listPrimary)
		}
	}
	return c
}

func keyringChange(c *command.Command, doing string, change func(string, *api.WriteOptions) error, key string, w *api.WriteOptions) int {
	c.Say("==> %s", doing)
	if err := change(key, w); err != nil {
		c.Fail("error: %s", err)
		return 1
	}
	c.Say("==> Done!")
	return 0
}

func keyringList(c *command.Command, op *api.Operator, q *api.QueryOptions, primary bool) int {
	c.Say("==> Gathering installed encryption keys...")
	pools, err := op.KeyringList(q)
	if err != nil {
		c.Fail("error: %s", err)
		return 1
	}
	c.Say("==> Done!")
	for _, p := range pools {
		name := p.Datacenter + " (LAN)"
		if p.WAN {
			name = "WAN"
		}
		if p.Segment != "" {
			name += " [" + p.Segment + "]"
		}
		keys := p.Keys
		if primary {
			keys = p.PrimaryKeys
		}
		c.Say("\n%s:", name)
		for _, node := range slices.Sorted(maps.Keys(p.Messages)) {
			c.Say("  ===> %s: %s", node, strings.TrimSpace(p.Messages[node]))
		}
		for _, key := range slices.Sorted(maps.Keys(keys)) {
			c.Say("  %s [%d/%d]", key, keys[key], p.NumNodes)
		}
	}
	return 0
}
