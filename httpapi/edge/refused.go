package edge

import (
	"context"
	"slices"

	"consul.internal/acl"
	"consul.internal/model/catalog"
)

// RefusedService returns why this agent may not register the named service in the datacenter, and the remedy. Both are empty if
// the agent has no such service, if the servers cannot be queried, or if the caller may not read both the agent and the service.
func (b *Base) RefusedService(ctx context.Context, who *acl.Principal, datacenter, name string) (problem, remedy string) {
	own := b.Settings()
	if b.ReviewTokens == nil || who == nil || !catalog.EqualFold(datacenter, own.Datacenter) {
		return "", ""
	}
	if !who.Authorizer.Allowed(acl.Agent, own.NodeName, acl.Read) || !who.Authorizer.Allowed(acl.Service, name, acl.Read) {
		return "", ""
	}
	review, err := b.ReviewTokens(ctx)
	if err != nil {
		return "", ""
	}
	registers := func(p acl.Permission) bool {
		return p.Resource == acl.Service && p.Access == acl.Write && catalog.EqualFold(p.Name, name)
	}
	for _, use := range review.Duties {
		if use.Refused && slices.ContainsFunc(use.Lacks, registers) {
			return use.Problem(), review.Remedy(&use)
		}
	}
	return "", ""
}
