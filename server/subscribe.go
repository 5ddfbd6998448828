package server

import (
	"context"
	"time"

	"consul.internal/acl"
	"consul.internal/rpc"
	"consul.internal/rpc/push"
	"consul.internal/view"
	"go.uber.org/zap"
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

// refuseOldAgent answers rpc.ViewSubscribe with the advice to upgrade. It also logs that advice, at most once a minute.
func (s *Server) refuseOldAgent(ctx context.Context, _ rpc.Stream) error {
	if s.oldAgentLog.Allow(time.Minute) {
		s.Log.Warn("an agent runs an unsupported release", zap.Stringer("from", rpc.SourceFrom(ctx)), zap.Error(push.ErrOldAgent))
	}
	return push.ErrOldAgent
}
