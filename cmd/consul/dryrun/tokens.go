package dryrun

import (
	"context"
	"fmt"
	"slices"

	"consul.internal/acl"
	"github.com/hashicorp/consul/api"
)

// TokenUsers asks the servers and the agent which tokens the running agents use. It returns what it can find out within scriptWait.
func TokenUsers(client *api.Client) *acl.TokenUsers {
	ctx, cancel := context.WithTimeout(context.Background(), scriptWait)
	defer cancel()
	users, q := new(acl.TokenUsers), new(api.QueryOptions).WithContext(ctx)
	if _, err := client.Raw().Query("/v1/internal/acl/users", users, q); err != nil {
		users.Incomplete = true
	}
	var own acl.Review
	_, _ = client.Raw().Query("/v1/internal/acl/agent", &own, q) // the token may lack agent:read
	for _, use := range own.Duties {
		users.Add(use.Accessor, own.Node)
	}
	return users
}

// TokenRisks returns a risk for each of the given tokens that an agent uses.
// The parameter "does" describes the change's effect on such a token.
func TokenRisks(users *acl.TokenUsers, does string, accessors ...string) (risks []string) {
	for _, accessor := range slices.Sorted(slices.Values(accessors)) {
		nodes := slices.Compact(slices.Sorted(slices.Values(users.Nodes[accessor])))
		if len(nodes) > 0 {
			nodes = slices.DeleteFunc(nodes, func(node string) bool { return node == "" })
			risks = append(risks, fmt.Sprintf("this %s the token %s, which running agents use%s", does, accessor, some(nodes, len(nodes))))
		}
	}
	if more := len(risks) - named; more > 1 {
		risks = append(risks[:named], fmt.Sprintf("this %s %d more tokens that running agents use", does, more))
	}
	return risks
}
