package acl

import (
	"fmt"

	"github.com/hashicorp/consul/api"

	"consul.internal/cmd/consul/command"
	"consul.internal/cmd/consul/dryrun"
)

func printRole(c *command.Command, r *api.ACLRole) func() {
	return func() {
		c.Say("ID:           %s\nName:         %s\nDescription:  %s", r.ID, r.Name, r.Description)
		printGrants(c, "", r.Policies, nil, r)
	}
}

func roleCreate(a *command.App) *command.Command {
	c := a.New("consul acl role create -name NAME [options]", "Creates a role",
		`Creates a role: a set of policies and identities that tokens can link to.

    $ consul acl role create -name web -policy-name read -service-identity web`).WithClient(true)
	name := c.Flags.String("name", "", "Name of the role.")
	description := c.Flags.String("description", "", "Description.")
	g, f := grantFlags(c, false), formatFlag(c)
	return c.DoWithClient(func(client *api.Client) error {
		if *name == "" {
			return c.UsageError("Missing required '-name' flag")
		}
		if g.empty() {
			return command.Failure("Cannot create a role without specifying -policy-name, -policy-id, -service-identity, -node-identity, " +
				"-templated-policy-file or -templated-policy at least once")
		}
		t, err := g.token(client, c)
		if err != nil {
			return command.Failure("Failed to create new role: %v", err)
		}
		r := &api.ACLRole{
			Name: *name, Description: *description, Policies: t.Policies, ServiceIdentities: t.ServiceIdentities,
			NodeIdentities: t.NodeIdentities, TemplatedPolicies: t.TemplatedPolicies,
		}
		made, _, err := client.ACL().RoleCreate(r, c.Write())
		if err != nil {
			return command.Failure("Failed to create new role: %v", err)
		}
		return f.print(made, printRole(c, made))
	})
}

// findRole looks up a role by ID prefix or, if id is empty, by name.
func findRole(client *api.Client, c *command.Command, id, name string) (*api.ACLRole, error) {
	switch {
	case id == "" && name == "":
		return nil, fmt.Errorf("Must specify either the -id or -name parameters to select the role")
	case id != "":
		all, _, err := client.ACL().RoleList(c.Query())
		if err == nil {
			id, err = idByPrefix("role", id, all, func(r *api.ACLRole) string { return r.ID })
		}
		if err != nil {
			return nil, err
		}
		r, _, err := client.ACL().RoleRead(id, c.Query())
		if err == nil && r == nil {
			err = fmt.Errorf("Role not found with ID %q: \"consul acl role list\" shows the IDs", id)
		}
		return r, err
	}
	r, _, err := client.ACL().RoleReadByName(name, c.Query())
	if err == nil && r == nil {
		err = fmt.Errorf("Role not found with name %q", name)
	}
	return r, err
}

// roleCommand returns a command that passes the role selected by -id or -name to the do callback.
// If both flags are given, -name is the role's new name.
func roleCommand(a *command.App, verb, what string, flags func(*command.Command),
	do func(*command.Command, *api.Client, *api.ACLRole) error) *command.Command {
	c := a.New("consul acl role "+verb+" [options]", what,
		what+".\nSelect it by -id (a unique prefix is enough) or by -name.").WithClient(true)
	id := c.Flags.String("id", "", "ID of the role, or a unique prefix of it.")
	name := c.Flags.String("name", "", "Name of the role.")
	if verb != "update" { // "update" takes both flags to rename a role
		c.Exclusive("id", "name")
	}
	if flags != nil {
		flags(c)
	}
	c.NonEmpty("id")
	return c.DoWithClient(func(client *api.Client) error {
		r, err := findRole(client, c, *id, *name)
		if err != nil {
			return err
		}
		if *id != "" && *name != "" {
			r.Name = *name // only "update" accepts both
		}
		return do(c, client, r)
	})
}

func roleRead(a *command.App) *command.Command {
	var f outputFormat
	return roleCommand(a, "read", "Shows a role", func(c *command.Command) { f = formatFlag(c) },
		func(c *command.Command, _ *api.Client, r *api.ACLRole) error { return f.print(r, printRole(c, r)) })
}

func roleDelete(a *command.App) *command.Command {
	var gate *dryrun.Gate
	flags := func(c *command.Command) {
		gate = dryrun.New(c)
		c.Narrowing("id", "name", "datacenter")
	}
	return roleCommand(a, "delete", "Deletes a role", flags, func(c *command.Command, client *api.Client, r *api.ACLRole) error {
		if proceed, err := checkHolders(c, gate, client, r.ID); !proceed {
			return err
		}
		if _, err := client.ACL().RoleDelete(r.ID, c.Write()); err != nil {
			return command.Failure("Error deleting role %q: %v", r.ID, err)
		}
		c.Say("Role %q deleted successfully", r.ID)
		return nil
	})
}

func roleUpdate(a *command.App) *command.Command {
	var f outputFormat
	var g *grants
	var description *string
	var replace *bool
	return roleCommand(a, "update", "Adds policies and identities to a role", func(c *command.Command) {
		description = c.Flags.String("description", "", "Description.")
		replace = c.Flags.Bool("no-merge", false, "Replace the role's policies and identities instead of adding to them.")
		g, f = grantFlags(c, false), formatFlag(c)
	}, func(c *command.Command, client *api.Client, r *api.ACLRole) error {
		more, err := g.token(client, c)
		if err != nil {
			return command.Failure("Error updating role: %v", err)
		}
		if *description != "" {
			r.Description = *description
		}
		if *replace {
			r.Policies, r.ServiceIdentities, r.NodeIdentities, r.TemplatedPolicies = nil, nil, nil, nil
		}
		r.Policies = append(r.Policies, more.Policies...)
		r.ServiceIdentities = append(r.ServiceIdentities, more.ServiceIdentities...)
		r.NodeIdentities = append(r.NodeIdentities, more.NodeIdentities...)
		r.TemplatedPolicies = append(r.TemplatedPolicies, more.TemplatedPolicies...)
		changed, _, err := client.ACL().RoleUpdate(r, c.Write())
		if err != nil {
			return command.Failure("Error updating role %q: %v", r.ID, err)
		}
		return f.print(changed, printRole(c, changed))
	})
}

func roleList(a *command.App) *command.Command {
	c := a.New("consul acl role list [options]", "Lists roles", "Lists all roles.").WithClient(true)
	f := formatFlag(c)
	return c.DoWithClient(func(client *api.Client) error {
		all, _, err := client.ACL().RoleList(c.Query())
		if err != nil {
			return command.Failure("Failed to retrieve the role list: %v", err)
		}
		return f.print(all, func() {
			for _, r := range all {
				c.Say("%s:\n   ID:           %s\n   Description:  %s", r.Name, r.ID, r.Description)
				printGrants(c, "   ", r.Policies, nil, r)
			}
		})
	})
}
