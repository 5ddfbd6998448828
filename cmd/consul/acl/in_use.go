package acl

import (
	"slices"

	"consul.internal/cmd/consul/command"
	"consul.internal/cmd/consul/dryrun"
	"github.com/hashicorp/consul/api"
)

// checkUsers warns if running agents use one of the tokens. It returns the same results as dryrun.Gate.Check.
func checkUsers(c *command.Command, gate *dryrun.Gate, client *api.Client, does string, accessors ...string) (bool, error) {
	users := dryrun.TokenUsers(client)
	risks := dryrun.TokenRisks(users, does, accessors...)
	switch {
	case users.Incomplete && (gate.Dry || c.Interactive()):
		c.Fail("Warning: not all servers have said which tokens their agents use")
	case gate.Dry && len(risks) == 0:
		c.Say("No running agent of this datacenter is known to depend on it.")
	}
	return gate.Pass(risks)
}

// checkHolders is like checkUsers for the tokens that have a policy or a role, directly or through a role.
func checkHolders(c *command.Command, gate *dryrun.Gate, client *api.Client, id string) (bool, error) {
	roles, _, err := client.ACL().RoleList(c.Query())
	var tokens []*api.ACLTokenListEntry
	if err == nil {
		tokens, _, err = client.ACL().TokenList(c.Query())
	}
	if err != nil && gate.Dry {
		return false, command.Failure("The dry run has failed: %s", err)
	}
	grants := map[string]bool{id: true}
	granting := func(l *api.ACLLink) bool { return grants[l.ID] }
	for _, r := range roles {
		if slices.ContainsFunc(r.Policies, granting) {
			grants[r.ID] = true
		}
	}
	var holders []string
	for _, t := range tokens {
		if slices.ContainsFunc(t.Policies, granting) || slices.ContainsFunc(t.Roles, granting) {
			holders = append(holders, t.AccessorID)
		}
	}
	return checkUsers(c, gate, client, "takes rights from", holders...)
}
