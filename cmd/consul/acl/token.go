package acl

import (
	"cmp"
	"strings"

	"github.com/hashicorp/consul/api"

	"consul.internal/cmd/consul/command"
	"consul.internal/cmd/consul/dryrun"
)

// The anonymous token applies to requests without a token. Commands accept its name
// instead of its accessor ID.
const (
	anonymous         = "anonymous"
	anonymousAccessor = "00000000-0000-0000-0000-000000000002"
)

func metaFlag(c *command.Command) *bool {
	return c.Flags.Bool("meta", false, "Also print the hash and the indexes.")
}

func printToken(c *command.Command, t *api.ACLToken, meta bool) func() {
	return func() {
		printTokenHeader(c, t, meta)
		printGrants(c, "", t.Policies, t.Roles, &api.ACLRole{
			ServiceIdentities: t.ServiceIdentities, NodeIdentities: t.NodeIdentities, TemplatedPolicies: t.TemplatedPolicies,
		})
	}
}

func printTokenHeader(c *command.Command, t *api.ACLToken, meta bool) {
	c.Say("AccessorID:       %s\nSecretID:         %s", t.AccessorID, t.SecretID)
	if t.Name != "" {
		c.Say("Name:             %s", t.Name)
	}
	c.Say("Description:      %s\nLocal:            %t", t.Description, t.Local)
	if t.AuthMethod != "" {
		c.Say("Auth Method:      %s (Namespace: %s)", t.AuthMethod, t.AuthMethodNamespace)
	}
	c.Say("Create Time:      %v", t.CreateTime)
	if t.ExpirationTime != nil {
		c.Say("Expiration Time:  %v", *t.ExpirationTime)
	}
	if meta {
		c.Say("Hash:             %x\nCreate Index:     %d\nModify Index:     %d", t.Hash, t.CreateIndex, t.ModifyIndex)
	}
}

func bootstrapCommand(a *command.App) *command.Command {
	c := a.New("consul acl bootstrap [options]", "Creates the first token",
		`Creates the first management token, which has all permissions. This works only once.`).WithClient(true)
	f := formatFlag(c)
	return c.DoWithClient(func(client *api.Client) error {
		t, _, err := client.ACL().Bootstrap()
		if err != nil {
			return command.Failure("Failed ACL bootstrapping: %v", err)
		}
		return f.printSecret(t, printToken(c, t, false))
	})
}

func tokenCreate(a *command.App) *command.Command {
	c := a.New("consul acl token create [options]", "Creates a token",
		`Creates a token with the permissions of the given policies, roles and identities.

    $ consul acl token create -description "web" -service-identity web`).WithClient(true)
	t := &api.ACLToken{}
	c.Flags.StringVar(&t.AccessorID, "accessor", "", "Accessor ID of the token. Default: a random one.")
	c.Flags.StringVar(&t.SecretID, "secret", "", "Secret of the token. Default: a random one.")
	c.Flags.StringVar(&t.Description, "description", "", "Description.")
	c.Flags.BoolVar(&t.Local, "local", false, "Make the token valid in this datacenter only.")
	ttl := c.LongDuration("expires-ttl", 0, "Lifetime of the token, such as 8h or 1d.")
	g, meta, f := grantFlags(c, true), metaFlag(c), formatFlag(c)
	return c.DoWithClient(func(client *api.Client) error {
		if g.empty() {
			return command.Failure("Cannot create a token without specifying -policy-name, -policy-id, -role-name, -role-id, " +
				"-service-identity, -node-identity, -templated-policy-file or -templated-policy at least once")
		}
		r, err := g.token(client, c)
		if err != nil {
			return command.Failure("Failed to create new token: %v", err)
		}
		replaceGrants(t, r)
		t.ExpirationTTL = *ttl
		made, _, err := client.ACL().TokenCreate(t, c.Write())
		if err != nil {
			return command.Failure("Failed to create new token: %v", err)
		}
		return f.printSecret(made, printToken(c, made, *meta))
	})
}

// tokenCommand returns a command that resolves -accessor-id to a full accessor ID and passes it to
// the do callback. With -self, it passes "".
func tokenCommand(a *command.App, verb, what string, flags func(*command.Command),
	do func(*command.Command, *api.Client, string) error) *command.Command {
	about := what + ".\nA unique prefix of the accessor ID is enough; \"anonymous\" selects the token used\nfor requests that supply none."
	if verb == "block" {
		about = what + ".\nThe block lasts until \"consul acl token unblock\", or until a day after the token is deleted."
	}
	if verb == "update" {
		about += "\n\nThe given policies, roles and identities replace the token's existing ones of that kind;\nthe -append-... flags add to them."
	}
	c := a.New("consul acl token "+verb+" [options]", what, about).WithClient(true)
	id := c.Flags.String("accessor-id", "", "Accessor ID of the token, or a unique prefix of it.")
	c.Flags.StringVar(id, "id", "", "Deprecated alias for -accessor-id.")
	self := new(bool)
	if verb == "read" {
		c.Flags.BoolVar(self, "self", false, "Show the token that the command itself uses.")
	}
	c.Exclusive("self", "accessor-id", "id")
	if flags != nil {
		flags(c)
	}
	c.NonEmpty("accessor-id", "id")
	return c.DoWithClient(func(client *api.Client) error {
		if *self {
			return do(c, client, "")
		}
		if *id == "" {
			return c.UsageError("Must specify the -accessor-id parameter")
		}
		of := *id
		if of == anonymous {
			of = anonymousAccessor
		}
		if len(of) < idLength {
			all, _, err := client.ACL().TokenList(c.Query())
			if err == nil {
				of, err = idByPrefix("token", of, all, func(t *api.ACLTokenListEntry) string { return t.AccessorID })
			}
			if err != nil {
				return command.Failure("Error determining token ID: %v", err)
			}
		}
		return do(c, client, of)
	})
}

func tokenRead(a *command.App) *command.Command {
	var f outputFormat
	var meta, expanded *bool
	return tokenCommand(a, "read", "Shows a token", func(c *command.Command) {
		expanded = c.Flags.Bool("expanded", false, "Also show the rules of its policies and roles.")
		meta, f = metaFlag(c), formatFlag(c)
	}, func(c *command.Command, client *api.Client, id string) error {
		if *expanded {
			x, _, err := client.ACL().TokenReadExpanded(cmp.Or(id, "self"), c.Query())
			if err != nil {
				return command.Failure("Error reading token %q: %v", id, err)
			}
			return f.printSecret(x, printExpandedToken(c, x, *meta))
		}
		var t *api.ACLToken
		var err error
		if id == "" {
			t, _, err = client.ACL().TokenReadSelf(c.Query())
		} else {
			t, _, err = client.ACL().TokenRead(id, c.Query())
		}
		if err != nil {
			return command.Failure("Error reading token %q: %v", id, err)
		}
		return f.printSecret(t, printToken(c, t, *meta))
	})
}

func tokenDelete(a *command.App) *command.Command {
	var gate *dryrun.Gate
	flags := func(c *command.Command) {
		gate = dryrun.New(c)
		c.Narrowing("accessor-id", "id", "datacenter")
	}
	return tokenCommand(a, "delete", "Deletes a token", flags, func(c *command.Command, client *api.Client, id string) error {
		if gate.Dry {
			if _, _, err := client.ACL().TokenRead(id, c.Query()); err != nil {
				return command.Failure("Error reading token %q: %v", id, err)
			}
		}
		if proceed, err := checkUsers(c, gate, client, "deletes", strings.ToLower(id)); !proceed {
			return err
		}
		if _, err := client.ACL().TokenDelete(id, c.Write()); err != nil {
			return command.Failure("Error deleting token %q: %v", id, err)
		}
		c.Say("Token %q deleted successfully", id)
		return nil
	})
}

func tokenClone(a *command.App) *command.Command {
	var f outputFormat
	var meta *bool
	var description *string
	return tokenCommand(a, "clone", "Creates a copy of a token with a new secret", func(c *command.Command) {
		description = c.Flags.String("description", "", "Description. Default: the original token's description.")
		meta, f = metaFlag(c), formatFlag(c)
	}, func(c *command.Command, client *api.Client, id string) error {
		t, _, err := client.ACL().TokenClone(id, *description, c.Write())
		if err != nil {
			return command.Failure("Error cloning token: %v", err)
		}
		return f.printSecret(t, func() {
			c.Say("Token cloned successfully.")
			printToken(c, t, *meta)()
		})
	})
}

func tokenList(a *command.App) *command.Command {
	c := a.New("consul acl token list [options]", "Lists tokens", "Lists all tokens.").WithClient(true)
	meta, f := metaFlag(c), formatFlag(c)
	return c.DoWithClient(func(client *api.Client) error {
		all, _, err := client.ACL().TokenList(c.Query())
		if err != nil {
			return command.Failure("Failed to retrieve the token list: %v", err)
		}
		return f.printSecret(all, func() {
			for i, t := range all {
				if i > 0 {
					c.Say("")
				}
				printToken(c, &api.ACLToken{AccessorID: t.AccessorID, SecretID: t.SecretID, Description: t.Description, Local: t.Local,
					Name: t.Name, AuthMethod: t.AuthMethod, CreateTime: t.CreateTime,
					ExpirationTime: t.ExpirationTime, Policies: t.Policies, Roles: t.Roles,
					ServiceIdentities: t.ServiceIdentities, NodeIdentities: t.NodeIdentities, TemplatedPolicies: t.TemplatedPolicies,
					Hash: t.Hash, CreateIndex: t.CreateIndex, ModifyIndex: t.ModifyIndex}, *meta)()
			}
		})
	})
}
