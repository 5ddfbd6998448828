package doctor

import (
	"context"
	"net/http"

	"consul.internal/acl"
	"consul.internal/cmd/consul/command"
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
			p.advise("tokens", "restart the agent with this release", "not checked: the agent runs an earlier release")
		case http.StatusUnauthorized:
			p.fault("acl", "restart the agent; see docs/guides/acl.md", "enabled in the configuration, but not in the running agent")
		default:
			p.fault("tokens", "enable ACLs on all servers, and check that they run; see docs/guides/acl.md",
				"could not check the agent's tokens: %v", err)
		}
		return
	}
	if review.DefaultAllow != p.ACL.DefaultAllow() {
		p.fault("acl", "run: consul reload; see docs/guides/acl.md",
			"default_policy is %s in the configuration, but not in the running agent", p.ACL.DefaultPolicy)
	}
	p.show(review.Conditions())
}
