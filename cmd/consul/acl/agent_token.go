package acl

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/consul/api"

	"consul.internal/acl"
	"consul.internal/cmd/consul/command"
	"consul.internal/internal/shell"
)

const (
	// fileServices is the token kind that registers services and checks from configuration files.
	fileServices = "config_file_service_registration"
	// replicationWait bounds the wait for a token to reach the agent's servers.
	replicationWait = 10 * time.Second
)

// agentKinds returns the kinds of token that agent-token sets.
func agentKinds() []string { return []string{"agent", fileServices, "dns"} }

func agentTokenCommand(a *command.App) *command.Command {
	c := a.New("consul acl agent-token [options] NODE", "Creates and sets the token that an agent needs",
		`Creates a token for the agent on NODE and installs it as that agent's agent, dns and
config_file_service_registration tokens. It grants write access to the node and to the
services in the agent's configuration files, and read access to all names for DNS.

Run it against that agent, with a token that has acl:write and agent:write. Run it again
after adding a service to the files: the token is kept and its policy is rewritten.

    $ consul acl agent-token web-1`).WithClient(false)
	c.Do = func(args []string) error {
		if len(args) != 1 {
			return c.UsageError(fmt.Sprintf("Expected 1 argument (NODE), got %d", len(args)))
		}
		client, err := c.Open()
		if err != nil {
			return err
		}
		agent, err := reviewAgent(client)
		if err != nil {
			return command.Failure("Failed to ask the agent for its tokens: %v", err)
		}
		if !strings.EqualFold(agent.Node, args[0]) {
			return command.Failure("This is the agent of %q, not of %q; nothing was changed. "+
				"Run the command on that machine, or give its agent's address with -http-addr.", agent.Node, args[0])
		}
		token, err := equip(client, agent)
		if err != nil {
			return command.Failure("Failed to give %q its token: %v\nThe command needs acl:write and agent:write, "+
				"and can be repeated safely.",
				agent.Node, err)
		}
		return reportAgentToken(c, client, agent, token)
	}
	return c
}

func reviewAgent(client *api.Client) (*acl.Review, error) {
	review := new(acl.Review)
	_, err := client.Raw().Query("/v1/internal/acl/agent", review, nil)
	switch command.HTTPStatus(err) {
	case http.StatusUnauthorized:
		err = errors.New("ACLs are off at this agent: set acl.enabled and restart it, see docs/guides/acl.md")
	case http.StatusNotFound:
		err = command.ErrNoRoute
	}
	return review, err
}

// equip creates or updates the agent's policy and token, and installs the token on the agent.
func equip(client *api.Client, agent *acl.Review) (*api.ACLToken, error) {
	needs := writesOf(agent)
	primary := &api.QueryOptions{Datacenter: agent.PrimaryDatacenter} // other datacenters may lag behind the primary
	policy, err := ensurePolicy(client.ACL(), agentPolicy(agent, needs), primary)
	if err != nil {
		return nil, err
	}
	token, err := ensureToken(client.ACL(), policy, primary)
	if err != nil {
		return nil, err
	}
	if err := awaitRights(client, token, needs); err != nil {
		return nil, err
	}
	for _, kind := range agentKinds() {
		if _, err := agentTokens(client.Agent())[kind](token.SecretID, nil); err != nil {
			return nil, fmt.Errorf("could not set the agent's %q token: %w", kind, err)
		}
	}
	return token, nil
}

// writesOf returns the permissions that the agent needs to register its node and the services in
// its configuration files.
func writesOf(agent *acl.Review) (needs []acl.Permission) {
	needs = []acl.Permission{{Resource: acl.Node, Name: agent.Node, Access: acl.Write}}
	for _, use := range agent.Duties {
		for _, p := range use.Needs {
			if use.Kind == fileServices && p.Resource == acl.Service && !slices.Contains(needs, p) {
				needs = append(needs, p)
			}
		}
	}
	return needs
}

// agentPolicy returns a policy that grants an agent the given write permissions. Node and service
// identities cannot be used instead, because they reject names with dots or uppercase letters.
func agentPolicy(agent *acl.Review, needs []acl.Permission) *api.ACLPolicy {
	var rules strings.Builder
	for _, p := range needs {
		fmt.Fprintf(&rules, "%s %q { policy = \"write\" }\n", p.Resource, p.Name)
	}
	// The hash keeps the policy name unique across datacenters and truncated or sanitized node names.
	sum := sha256.Sum256([]byte(agent.Datacenter + "/" + agent.Node))
	return &api.ACLPolicy{
		Name:        fmt.Sprintf("agent-%.64s-%x", regexp.MustCompile(`[^\w-]`).ReplaceAllString(agent.Node, "_"), sum[:6]),
		Description: fmt.Sprintf("Agent %s in %s (consul acl agent-token)", agent.Node, agent.Datacenter),
		Rules:       rules.String(), Datacenters: []string{agent.Datacenter},
	}
}

func ensurePolicy(acls *api.ACL, want *api.ACLPolicy, primary *api.QueryOptions) (*api.ACLPolicy, error) {
	policy, _, err := acls.PolicyReadByName(want.Name, primary)
	switch {
	case err != nil:
	case policy == nil:
		policy, _, err = acls.PolicyCreate(want, nil)
	case policy.Rules != want.Rules || policy.Description != want.Description || !slices.Equal(policy.Datacenters, want.Datacenters):
		want.ID = policy.ID
		policy, _, err = acls.PolicyUpdate(want, nil)
	}
	return policy, err
}

// ensureToken finds or creates a token that links to policy and has the policy's description. The token is global, because DNS uses
// it to query remote datacenters.
func ensureToken(acls *api.ACL, policy *api.ACLPolicy, primary *api.QueryOptions) (*api.ACLToken, error) {
	linked, _, err := acls.TokenListFiltered(api.ACLTokenFilterOptions{Policy: policy.ID}, primary)
	if err != nil {
		return nil, err
	}
	for _, t := range linked {
		if t.Description == policy.Description && !t.Local {
			token, _, err := acls.TokenRead(t.AccessorID, primary)
			if err == nil && token.SecretID == "<hidden>" {
				err = errors.New("Permission denied: your token may not read the secret of the agent's token")
			}
			return token, err
		}
	}
	token, _, err := acls.TokenCreate(&api.ACLToken{
		Description: policy.Description, Policies: []*api.ACLLink{{ID: policy.ID}},
		TemplatedPolicies: []*api.ACLTemplatedPolicy{{TemplateName: api.ACLTemplatedPolicyDNSName}},
	}, nil)
	return token, err
}

// awaitRights waits until the token and its rules have reached a server in the agent's datacenter.
// Installing the token any earlier would make DNS queries fail.
func awaitRights(client *api.Client, token *api.ACLToken, needs []acl.Permission) error {
	needs = append([]acl.Permission{{Resource: acl.Service, Access: acl.Read, Scope: acl.AnyName}}, needs...)
	question := acl.Question{Permissions: needs[:min(len(needs), acl.MaxQuestion)], Stale: true}
	for start := time.Now(); ; time.Sleep(replicationWait / 100) {
		var lacks []acl.Permission
		_, err := client.Raw().Write("/v1/internal/acl/lacks", question, &lacks, &api.WriteOptions{Token: token.SecretID})
		if len(lacks) > 0 {
			err = fmt.Errorf("the agent's new token lacks the permission %s", lacks[0])
		}
		if err == nil {
			return nil
		}
		if time.Since(start) > replicationWait {
			return fmt.Errorf(
				"the token %s was not set, because it does not work in the agent's datacenter (check its policies, "+
					"and /v1/acl/replication): %w", token.AccessorID, err)
		}
	}
}

// reportAgentToken prints the result, and what the operator still has to do.
func reportAgentToken(c *command.Command, client *api.Client, before *acl.Review, token *api.ACLToken) error {
	c.Say("The agent %q uses the token with AccessorID %s for DNS and for:", before.Node, token.AccessorID)
	for _, p := range writesOf(before) {
		c.Say("    %s %q", p.Resource, p.Name)
	}
	seen := []string{"", acl.AnonymousID, token.AccessorID}
	for _, use := range before.Duties {
		if slices.Contains(agentKinds(), use.Kind) && !slices.Contains(seen, use.Accessor) {
			seen = append(seen, use.Accessor)
			c.Say("It used %s for %s before; that token was not deleted.", use.Accessor, use.What)
		}
	}
	if !before.Persistent {
		c.Fail("Warning: the token will not survive a restart of the agent. "+
			"Give it a data_dir and remove acl.enable_token_persistence = false, restart and repeat this command;\n"+
			"or write the secret (consul acl token read -accessor-id %s) into acl.tokens: %s.",
			shell.Word(token.AccessorID), strings.Join(agentKinds(), ", "))
	}
	after, err := reviewAgent(client)
	if err != nil {
		return command.Failure("The token is set, but could not be checked; run consul doctor: %v", err)
	}
	for _, use := range after.Duties {
		if use.Refused || len(use.Lacks) > 0 {
			c.Fail("Warning: %s. To mend it, %s.", use.Problem(), after.Remedy(&use))
		}
	}
	return nil
}
