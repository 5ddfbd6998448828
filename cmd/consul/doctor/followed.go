package doctor

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"time"

	"consul.internal/federation/bridge"
	"consul.internal/gossip/cloudjoin"
	"consul.internal/internal/client/consulhttp"
	"consul.internal/model/condition"
	"consul.internal/rpc"
)

// tokenNotice is how far in advance to warn that a followed datacenter's token will expire.
const tokenNotice = 7 * 24 * time.Hour

// followed checks each Consul datacenter in the federation block, first by contacting it directly
// and then by asking the leader for its status.
func (p *checker) followed(ctx context.Context) {
	for _, cfg := range p.Federation.Followed {
		if p.fromAgent { // the agent does not reveal the token, so check only the leader's status
			break
		}
		transport, err := cfg.Transport(nil)
		if err != nil {
			p.found.Add(condition.FollowedCertificate, "%s: %v", cfg.Datacenter, err)
			continue
		}
		for _, url := range cfg.Addresses {
			p.followedAgent(ctx, &consulhttp.Client{URL: url, Token: cfg.Token, Datacenter: cfg.Datacenter, Transport: transport})
		}
		transport.CloseIdleConnections()
	}
	if len(p.Federation.Followed) == 0 || !p.hasLeader {
		return
	}
	var all []rpc.FollowedDatacenter
	if err := p.get(ctx, "/v1/operator/federation", &all); err != nil {
		p.found.Add(condition.RightMissing.Under("federation").With("operator:read"),
			"could not ask the leader about the followed datacenters: %v", err)
		return
	}
	for _, cfg := range p.Federation.Followed {
		i := slices.IndexFunc(all, func(f rpc.FollowedDatacenter) bool { return f.Datacenter == cfg.Datacenter })
		if i < 0 || all[i].Publish != cfg.Publish {
			p.found.Add(condition.FollowedBlockDiffers,
				"%s: the leader lacks this federation block, or has a different value for publish", cfg.Datacenter)
		} else if len(all[i].Problems) > 0 {
			p.found.Add(condition.FollowedProblem, "%s: %s", cfg.Datacenter, all[i].Problems[0])
		}
	}
}

func (p *checker) followedAgent(ctx context.Context, agent *consulhttp.Client) {
	ctx, cancel := context.WithTimeout(ctx, agentTimeout)
	defer cancel()
	where := agent.Datacenter + " at " + agent.URL
	var services map[string]any
	var meta consulhttp.Meta
	err := bridge.Ping(ctx, agent)
	if err == nil {
		meta, err = agent.Do(ctx, http.MethodGet, "/v1/catalog/services", nil, &services)
	}
	switch {
	case err != nil:
		p.found.Add(condition.FollowedUnreachable, "%s: %s", where, bridge.Explain(err))
		return
	case len(services) == 0 || meta.Filtered:
		p.found.Add(condition.FollowedTokenNarrow, "%s: ACLs hide services from the token", where)
	default:
		p.found.Pass("federation", "%s answers with %d services", where, len(services))
	}
	if agent.Token == "" {
		return
	}
	if strings.HasPrefix(agent.URL, "http://") && !strings.HasPrefix(agent.URL, "http://127.") {
		p.found.Add(condition.FollowedUnencrypted, "%s: the token crosses the network unencrypted", where)
	}
	var token struct{ ExpirationTime time.Time }
	if _, err := agent.Do(ctx, http.MethodGet, "/v1/acl/token/self", nil, &token); err == nil &&
		!token.ExpirationTime.IsZero() && token.ExpirationTime.Sub(p.now()) < tokenNotice {
		p.found.Add(condition.FollowedTokenExpires, "%s: the token expires at %s", where, token.ExpirationTime.Format(time.RFC3339))
	}
}

// providerHosts resolves a cloud auto-join entry in retry_join to a space-separated list of hosts.
func (p *checker) providerHosts(ctx context.Context, key, item string) string {
	hosts, err := cloudjoin.Addrs(ctx, item)
	if err != nil {
		p.found.Add(condition.JoinProviderFails, "%s: %v", key, err)
	}
	return strings.Join(hosts, " ")
}
