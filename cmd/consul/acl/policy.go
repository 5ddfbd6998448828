package acl

import (
	"fmt"
	"strings"

	"github.com/hashicorp/consul/api"

	"consul.internal/cmd/consul/command"
	"consul.internal/cmd/consul/dryrun"
)

func printPolicy(c *command.Command, p *api.ACLPolicy) func() {
	return func() {
		c.Say("ID:           %s\nName:         %s\nDescription:  %s\nDatacenters:  %s\nRules:\n%s",
			p.ID, p.Name, p.Description, strings.Join(p.Datacenters, ", "), command.Lines(p.Rules))
	}
}

func policyCreate(a *command.App) *command.Command {
	c := a.New("consul acl policy create -name NAME [options]", "Creates a policy",
		`Creates a policy. The rules are text, @FILE, or - for standard input.

    $ consul acl policy create -name read -rules 'key_prefix "" { policy = "read" }'`).WithClient(true)
	p := &api.ACLPolicy{}
	var dcs command.List
	c.Flags.StringVar(&p.Name, "name", "", "Name of the policy.")
	c.Flags.StringVar(&p.Description, "description", "", "Description.")
	c.Flags.Var(&dcs, "valid-datacenter", "Datacenter in which the policy applies. May be given more than once. Default: all.")
	rules, f := c.Flags.String("rules", "", "Rules as text, @FILE, or - for standard input."), formatFlag(c)
	return c.DoWithClient(func(client *api.Client) error {
		if p.Name == "" {
			return c.UsageError("Missing required '-name' flag")
		}
		var err error
		if p.Rules, err = readRules(c, *rules); err != nil {
			return command.Failure("Error loading rules: %v", err)
		}
		p.Datacenters = dcs
		made, _, err := client.ACL().PolicyCreate(p, c.Write())
		if err != nil {
			return command.Failure("Failed to create new policy: %v", fmt.Errorf("%w%s", err, command.FileHint(*rules)))
		}
		return f.print(made, printPolicy(c, made))
	})
}

// policyID returns a policy's full ID, looking it up by ID prefix or, if id is empty, by name.
func policyID(client *api.Client, c *command.Command, id, name string) (string, error) {
	if id == "" && name == "" {
		return "", fmt.Errorf("Must specify either the -id or -name parameters to select the policy")
	}
	all, _, err := client.ACL().PolicyList(c.Query())
	if err != nil {
		return "", err
	}
	if id != "" {
		return idByPrefix("policy", id, all, func(p *api.ACLPolicyListEntry) string { return p.ID })
	}
	for _, p := range all {
		if p.Name == name {
			return p.ID, nil
		}
	}
	return "", fmt.Errorf("No such policy with name: %s", name)
}

// policyCommand returns a command that resolves -id or -name to a policy ID and passes it to the
// do callback.
func policyCommand(a *command.App, verb, what string, flags func(*command.Command),
	do func(*command.Command, *api.Client, string) error) *command.Command {
	c := a.New("consul acl policy "+verb+" [options]", what,
		what+".\nSelect it by -id (a unique prefix is enough) or by -name.").WithClient(true)
	id := c.Flags.String("id", "", "ID of the policy, or a unique prefix of it.")
	name := c.Flags.String("name", "", "Name of the policy.")
	c.Exclusive("id", "name")
	if flags != nil {
		flags(c)
	}
	c.NonEmpty("id")
	return c.DoWithClient(func(client *api.Client) error {
		of, err := policyID(client, c, *id, *name)
		if err != nil {
			return command.Failure("Error determining policy ID: %v", err)
		}
		return do(c, client, of)
	})
}

func policyRead(a *command.App) *command.Command {
	var f outputFormat
	return policyCommand(a, "read", "Shows a policy", func(c *command.Command) { f = formatFlag(c) },
		func(c *command.Command, client *api.Client, id string) error {
			p, _, err := client.ACL().PolicyRead(id, c.Query())
			if err != nil {
				return command.Failure("Error reading policy %q: %v", id, err)
			}
			return f.print(p, printPolicy(c, p))
		})
}

func policyDelete(a *command.App) *command.Command {
	var gate *dryrun.Gate
	flags := func(c *command.Command) {
		gate = dryrun.New(c)
		c.Narrowing("id", "name", "datacenter")
	}
	return policyCommand(a, "delete", "Deletes a policy", flags, func(c *command.Command, client *api.Client, id string) error {
		if proceed, err := checkHolders(c, gate, client, id); !proceed {
			return err
		}
		if _, err := client.ACL().PolicyDelete(id, c.Write()); err != nil {
			return command.Failure("Error deleting policy %q: %v", id, err)
		}
		c.Say("Policy %q deleted successfully", id)
		return nil
	})
}

func policyList(a *command.App) *command.Command {
	c := a.New("consul acl policy list [options]", "Lists policies", "Lists all policies.").WithClient(true)
	f := formatFlag(c)
	return c.DoWithClient(func(client *api.Client) error {
		all, _, err := client.ACL().PolicyList(c.Query())
		if err != nil {
			return command.Failure("Failed to retrieve the policy list: %v", err)
		}
		return f.print(all, func() {
			for _, p := range all {
				c.Say("%s:\n   ID:           %s\n   Description:  %s\n   Datacenters:  %s",
					p.Name, p.ID, p.Description, strings.Join(p.Datacenters, ", "))
			}
		})
	})
}

func policyUpdate(a *command.App) *command.Command {
	c := a.New("consul acl policy update [options]", "Changes a policy",
		`Updates only the policy fields given as flags. With -id, -name renames the policy.`).WithClient(true)
	id := c.Flags.String("id", "", "ID of the policy, or a unique prefix of it.")
	name := c.Flags.String("name", "", "Name of the policy; with -id, its new name.")
	var dcs command.List
	c.Flags.Var(&dcs, "valid-datacenter", "Datacenter in which the policy applies. May be given more than once; replaces the list.")
	description := c.Flags.String("description", "", "Description.")
	rules, f := c.Flags.String("rules", "", "Rules as text, @FILE, or - for standard input."), formatFlag(c)
	c.NonEmpty("id")
	return c.DoWithClient(func(client *api.Client) error {
		of, err := policyID(client, c, *id, *name)
		if err != nil {
			return command.Failure("Error determining policy ID: %v", err)
		}
		p, _, err := client.ACL().PolicyRead(of, c.Query())
		if err == nil && *rules != "" {
			p.Rules, err = readRules(c, *rules)
		}
		if err != nil {
			return command.Failure("Error when retrieving current policy: %v", err)
		}
		if *name != "" {
			p.Name = *name
		}
		if *description != "" {
			p.Description = *description
		}
		if len(dcs) > 0 {
			p.Datacenters = dcs
		}
		changed, _, err := client.ACL().PolicyUpdate(p, c.Write())
		if err != nil {
			return command.Failure("Error updating policy %q: %v", of, fmt.Errorf("%w%s", err, command.FileHint(*rules)))
		}
		return f.print(changed, printPolicy(c, changed))
	})
}
