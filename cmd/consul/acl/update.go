package acl

import (
	"errors"
	"reflect"
	"slices"

	"github.com/hashicorp/consul/api"

	"consul.internal/cmd/consul/command"
)

// mergeFlags are the legacy -merge-... flags, which add to a token's policies, roles and
// identities instead of replacing them. The -append-... flags supersede them.
type mergeFlags struct{ policies, roles, services, nodes *bool }

func newMergeFlags(c *command.Command) mergeFlags {
	flag := func(name, instead string) *bool {
		return c.Flags.Bool("merge-"+name, false, "Deprecated: use "+instead+".")
	}
	return mergeFlags{
		policies: flag("policies", "-append-policy-id and -append-policy-name"),
		roles:    flag("roles", "-append-role-id and -append-role-name"),
		services: flag("service-identities", "-append-service-identity"), nodes: flag("node-identities", "-append-node-identity"),
	}
}

// tokenChanges are the flags of "acl token update".
type tokenChanges struct {
	replace, more *grants
	merges        mergeFlags
}

// apply updates t from the flags. A plain flag such as -policy-name replaces t's grants of that
// kind; an -append-... flag adds to them.
func (f *tokenChanges) apply(t *api.ACLToken, client *api.Client, c *command.Command) error {
	if f.replace.templated() && f.more.templated() {
		return errors.New("-templated-policy and -append-templated-policy, or their files, cannot be given together")
	}
	by, err := f.replace.token(client, c)
	if err != nil {
		return err
	}
	add, err := f.more.token(client, c)
	if err != nil {
		return err
	}
	was := *t
	replaceGrants(t, by)
	if *f.merges.policies {
		t.Policies = join(was.Policies, by.Policies, sameLink)
	}
	if *f.merges.roles {
		t.Roles = join(was.Roles, by.Roles, sameLink)
	}
	if *f.merges.services {
		t.ServiceIdentities = join(was.ServiceIdentities, by.ServiceIdentities, same)
	}
	if *f.merges.nodes {
		t.NodeIdentities = join(was.NodeIdentities, by.NodeIdentities, same)
	}
	t.Policies, t.Roles = join(t.Policies, add.Policies, sameLink), join(t.Roles, add.Roles, sameLink)
	t.ServiceIdentities, t.NodeIdentities = join(t.ServiceIdentities, add.ServiceIdentities, same),
		join(t.NodeIdentities, add.NodeIdentities, same)
	t.TemplatedPolicies = join(t.TemplatedPolicies, add.TemplatedPolicies, same)
	return nil
}

// join appends the elements of the second slice to the first, skipping duplicates.
func join[T any](was, more []*T, same func(a, b *T) bool) []*T {
	for _, m := range more {
		if !slices.ContainsFunc(was, func(w *T) bool { return same(w, m) }) {
			was = append(slices.Clip(was), m)
		}
	}
	return was
}

func same[T any](a, b *T) bool { return reflect.DeepEqual(a, b) }

// sameLink compares links by ID, or by name if one of them has no ID.
func sameLink(a, b *api.ACLLink) bool {
	if a.ID != "" && b.ID != "" {
		return a.ID == b.ID
	}
	return a.Name != "" && a.Name == b.Name
}

// replaceGrants overwrites t's policies, roles and identities with those of the second token.
// An empty list in the second token leaves t's list unchanged.
func replaceGrants(t, by *api.ACLToken) {
	if len(by.Policies) > 0 {
		t.Policies = by.Policies
	}
	if len(by.Roles) > 0 {
		t.Roles = by.Roles
	}
	if len(by.ServiceIdentities) > 0 {
		t.ServiceIdentities = by.ServiceIdentities
	}
	if len(by.NodeIdentities) > 0 {
		t.NodeIdentities = by.NodeIdentities
	}
	if len(by.TemplatedPolicies) > 0 {
		t.TemplatedPolicies = by.TemplatedPolicies
	}
}

func tokenUpdate(a *command.App) *command.Command {
	var f outputFormat
	var by tokenChanges
	var description *string
	var meta *bool
	return tokenCommand(a, "update", "Changes a token", func(c *command.Command) {
		description = c.Flags.String("description", "", "Description.")
		by.replace = grantFlags(c, true)
		by.more, by.merges = appendFlags(c, by.replace, true), newMergeFlags(c)
		c.Flags.Var(&by.replace.templates, "replace-templated-policy", "Same as -templated-policy.")
		c.Flags.StringVar(&by.replace.templateFile, "replace-templated-policy-file", "", "Same as -templated-policy-file.")
		meta, f = metaFlag(c), formatFlag(c)
	}, func(c *command.Command, client *api.Client, id string) error {
		t, _, err := client.ACL().TokenRead(id, c.Query())
		if err != nil {
			return command.Failure("Error when retrieving current token: %v", err)
		}
		if err := by.apply(t, client, c); err != nil {
			return command.Failure("Failed to update token: %v", err)
		}
		if *description != "" {
			t.Description = *description
		}
		changed, _, err := client.ACL().TokenUpdate(t, c.Write())
		if err != nil {
			return command.Failure("Failed to update token %s: %v", id, err)
		}
		return f.printSecret(changed, printToken(c, changed, *meta))
	})
}
