package keyring

import (
	"maps"
	"slices"
	"strings"

	"github.com/hashicorp/consul/api"

	"consul.internal/cmd/consul/command"
)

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
encrypt to the new key in every agent's configuration.

With ACLs, a token with keyring:read lists only fingerprints. The keys themselves
need keyring:write.

In an enrolled datacenter, the command changes only the LAN pool. Its agents need no
encrypt, and a failed one fetches the keys when it returns.`).WithClient(false).WithResult()
	list := c.Flags.Bool("list", false, "List the installed keys.")
	listPrimary := c.Flags.Bool("list-primary", false, "List the keys that members encrypt with.")
	install := c.Flags.String("install", "", "Add this key on all members.")
	use := c.Flags.String("use", "", "Encrypt with this key on all members. It must be installed.")
	remove := c.Flags.String("remove", "", "Remove this key from all members. It must not be in use.")
	relay := c.Flags.Int("relay-factor", 0, "Number of other members that also relay each response, 0 to 5.")
	local := c.Flags.Bool("local-only", false, "List only the pool of the agent's datacenter.")
	c.Requires("format", "list", "list-primary")
	c.Narrowing("remove")
	c.Do = func(args []string) error {
		actions := 0
		for _, given := range []bool{*list, *listPrimary, *install != "", *use != "", *remove != ""} {
			if given {
				actions++
			}
		}
		if err := command.NoArguments(args); err != nil {
			return err
		}
		switch {
		case actions != 1:
			return c.UsageError("Exactly one of -list, -list-primary, -install, -use and -remove must be specified.")
		case *relay < 0 || *relay > maxRelay:
			return command.Failure("Error parsing relay factor: %d is not in the range 0 to %d", *relay, maxRelay)
		case *local && !*list && !*listPrimary:
			return command.Failure("Error: -local-only can only be used with -list and -list-primary")
		}
		client, err := c.Open()
		if err != nil {
			return err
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

func keyringChange(c *command.Command, doing string, change func(string, *api.WriteOptions) error, key string, w *api.WriteOptions) error {
	c.Say("==> %s", doing)
	if err := change(key, w); err != nil {
		return command.Failure("error: %s", err)
	}
	c.Say("==> Done!")
	return nil
}

func keyringList(c *command.Command, op *api.Operator, q *api.QueryOptions, primary bool) error {
	if !c.WantsJSON() {
		c.Say("==> Gathering installed encryption keys...")
	}
	pools, err := op.KeyringList(q)
	if err != nil {
		return command.Failure("error: %s", err)
	}
	c.ProtectOutput()
	c.Result(pools)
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
	return nil
}
