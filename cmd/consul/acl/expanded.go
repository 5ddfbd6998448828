package acl

import (
	"strings"

	"github.com/hashicorp/consul/api"

	"consul.internal/cmd/consul/command"
)

// printExpandedToken returns a function that prints a token with the rules of its
// policies and roles, and the default policy that applies where no rule does.
func printExpandedToken(c *command.Command, x *api.ACLTokenExpanded, meta bool) func() {
	return func() {
		printTokenHeader(c, &x.ACLToken, meta)
		e := expandedPrinter{c: c, policies: map[string]*api.ACLPolicy{}}
		for i := range x.ExpandedPolicies {
			e.policies[x.ExpandedPolicies[i].ID] = &x.ExpandedPolicies[i]
		}
		roles := map[string]*api.ACLRole{}
		for i := range x.ExpandedRoles {
			roles[x.ExpandedRoles[i].ID] = &x.ExpandedRoles[i]
		}
		e.say("", x.Policies, &api.ACLRole{
			ServiceIdentities: x.ServiceIdentities, NodeIdentities: x.NodeIdentities, TemplatedPolicies: x.TemplatedPolicies,
		})
		if len(x.Roles) > 0 {
			c.Say("Roles:")
		}
		for _, link := range x.Roles {
			c.Say("   Role Name: %s\n      ID: %s", link.Name, link.ID)
			r := roles[link.ID]
			if r == nil {
				c.Say("      This role does not exist and grants nothing.")
				continue
			}
			c.Say("      Description: %s", r.Description)
			e.say("      ", r.Policies, r)
		}
		if x.AgentACLDefaultPolicy != "" {
			c.Say("Defaults, from the configuration of the agent that answered:\n   Resolved By Agent: %q\n   Default Policy: "+
				"%s\n   Down Policy: %s",
				x.ResolvedByAgent, x.AgentACLDefaultPolicy, x.AgentACLDownPolicy)
		}
	}
}

// expandedPrinter prints policies with their rules.
type expandedPrinter struct {
	c        *command.Command
	policies map[string]*api.ACLPolicy
}

func (e expandedPrinter) say(indent string, links []*api.ACLLink, r *api.ACLRole) {
	if len(links) > 0 {
		e.c.Say("%sPolicies:", indent)
	}
	for _, link := range links {
		e.c.Say("%s   Policy Name: %s\n%s      ID: %s", indent, link.Name, indent, link.ID)
		p := e.policies[link.ID]
		if p == nil {
			// A policy may be limited to other datacenters.
			e.c.Say("%s      This policy grants nothing in this datacenter.", indent)
			continue
		}
		e.c.Say("%s      Description: %s\n%s      Rules:", indent, p.Description, indent)
		for line := range strings.Lines(strings.TrimSpace(p.Rules)) {
			e.c.Say("%s         %s", indent, command.Lines(strings.TrimRight(line, "\r\n")))
		}
	}
	printGrants(e.c, indent, nil, nil, r)
}
