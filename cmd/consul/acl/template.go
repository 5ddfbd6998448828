package acl

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/hashicorp/consul/api"

	"consul.internal/cmd/consul/command"
)

func printTemplate(c *command.Command, t *api.ACLTemplatedPolicyResponse) {
	c.Say("Name:            %s\nDescription:     %s", t.TemplateName, t.Description)
	if t.Schema == "" {
		c.Say("Input variables: None")
	} else {
		c.Say("Input variables:\n\tName: String - Required - The name to be filled in.\nSchema:\n%s", command.Lines(t.Schema))
	}
	c.Say("Raw Template:\n%s", command.Lines(t.Template))
}

func templateList(a *command.App) *command.Command {
	c := a.New("consul acl templated-policy list [options]", "Lists templated policies",
		"Lists the names of all templated policies.").WithClient(true)
	f := formatFlag(c)
	return c.DoWithClient(func(client *api.Client) error {
		all, _, err := client.ACL().TemplatedPolicyList(c.Query())
		if err != nil {
			return command.Failure("Failed to retrieve the templated policies list: %v", err)
		}
		return f.print(all, func() {
			for _, name := range slices.Sorted(maps.Keys(all)) {
				c.Say("%s", name)
			}
		})
	})
}

func templateRead(a *command.App) *command.Command {
	c := a.New("consul acl templated-policy read -name NAME [options]",
		"Shows a templated policy", "Shows a templated policy.").WithClient(true)
	name := c.Flags.String("name", "", "Name of the templated policy.")
	f := formatFlag(c)
	return c.DoWithClient(func(client *api.Client) error {
		if *name == "" {
			return c.UsageError("Must specify the -name parameter")
		}
		t, _, err := client.ACL().TemplatedPolicyReadByName(*name, c.Query())
		if err == nil && t == nil {
			err = fmt.Errorf("there is no templated policy named %q: \"consul acl templated-policy list\" shows them", *name)
		}
		if err != nil {
			return command.Failure("Error reading templated policy %q: %v", *name, err)
		}
		return f.print(t, func() { printTemplate(c, t) })
	})
}

func templatePreview(a *command.App) *command.Command {
	c := a.New("consul acl templated-policy preview (-name NAME [-var name:VALUE] | -file FILE) [options]",
		"Shows the policy that a template produces",
		`Shows the policy that a template and its variables produce.

    $ consul acl templated-policy preview -name builtin/service -var name:web`).WithClient(true)
	name := c.Flags.String("name", "", "Name of the templated policy.")
	g := &grants{variables: new(command.List)}
	c.Flags.Var(g.variables, "var", "Variable of the templated policy: name:VALUE.")
	file := c.Flags.String("file", "", "File with a templated policy and its variables, instead of -name and -var.")
	c.Exclusive("name", "file")
	f := formatFlag(c)
	return c.DoWithClient(func(client *api.Client) error {
		if *name == "" && *file == "" {
			return c.UsageError("Cannot preview a templated policy without specifying either -name or -file")
		}
		t, err := g.previewPolicy(*name, *file)
		if err != nil {
			return command.Failure("Failed to generate the templated policy preview: %v", err)
		}
		p, _, err := client.ACL().TemplatedPolicyPreview(t, c.Write())
		if err != nil {
			return command.Failure("Failed to generate the templated policy preview: %v", err)
		}
		return f.print(p, printPolicy(c, p))
	})
}

// previewPolicy returns the templated policy given by -name and -var or, if file is set, the single
// policy in that file.
func (g *grants) previewPolicy(name, file string) (*api.ACLTemplatedPolicy, error) {
	if file == "" {
		g.templates = command.List{name}
		return g.templatedPolicy()
	}
	if len(*g.variables) > 0 {
		return nil, errors.New("-var can only be used with -name; write the variables into the file instead")
	}
	all, err := readTemplates(file)
	if err != nil {
		return nil, err
	}
	if len(all) > 1 {
		return nil, fmt.Errorf("%s has %d templated policies; a preview needs a file with exactly one", file, len(all))
	}
	return all[0], nil
}
