package doctor

import (
	"context"
	"net/http"

	"consul.internal/acl"
	"consul.internal/cmd/consul/command"
	"consul.internal/model/condition"
)

// tokens checks that the agent's own tokens have the permissions they need.
func (p *checker) tokens(ctx context.Context) {
	if p.self == nil || !p.ACL.Enabled || p.noServer {
		return
	}
	var review acl.Review
	if err := p.get(ctx, "/v1/internal/acl/agent", &review); err != nil {
		switch command.HTTPStatus(err) {
		case http.StatusNotFound:
			p.found.Add(condition.AgentOutdated, "not checked: the agent runs an earlier release")
		case http.StatusUnauthorized:
			p.found.Add(condition.ACLNeedsRestart, "enabled in the configuration, but not in the running agent")
		default:
			p.found.Add(condition.AgentTokensUnchecked, "could not check the agent's tokens: %v", err)
		}
		return
	}
	if review.DefaultAllow != p.ACL.DefaultAllow() {
		p.found.Add(condition.ACLNeedsReload,
			"default_policy is %s in the configuration, but not in the running agent", p.ACL.DefaultPolicy)
	}
	p.show(review.Conditions())
}
