package server

import (
	"context"

	"consul.internal/acl"
	"consul.internal/rpc/push"
	"consul.internal/view"
)

// Subscribe opens a subscription session for another agent. Depending on r.Datacenter, the session is served
// from the local catalog, from the replica of a followed Consul cluster, or by the relay of a remote datacenter.
func (s *Server) Subscribe(ctx context.Context, r push.Request, wake func()) (view.Subscriber, error) {
	ctx = acl.NoWait(ctx) // a DNS query may be waiting for the subscription
	if r.Datacenter == "" || r.Datacenter == s.Config.Datacenter {
		return s.deps.Feed.SubscribeAs(ctx, r.Node, wake)
	}
	if feed := s.deps.FollowedFeed(r.Datacenter); feed != nil {
		return feed.Subscribe(ctx, wake)
	}
	if r.Hop > 1 {
		return s.deps.Relay(ctx, r.Datacenter, &r.Limit, wake)
	}
	return s.deps.Relay(ctx, r.Datacenter, nil, wake)
}
