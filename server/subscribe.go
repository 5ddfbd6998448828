package server

import (
	"context"
	"time"

	"consul.internal/acl"
	"consul.internal/rpc"
	"consul.internal/rpc/push"
	"consul.internal/rpc/remote"
	"consul.internal/view"
	"go.uber.org/zap"
)

// Subscribe opens a subscription session for another agent, over push or gRPC. Depending on r.Datacenter, the session is served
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

// streamWarningEvery is the minimum time between two warnings about gRPC sessions.
const streamWarningEvery = time.Minute

// subscribeByStream serves a subscription session over gRPC, as the unsupported release 0.1.0 requests it. It logs a warning but
// accepts the session, because release 0.2.0 uses gRPC as a fallback and the two releases cannot be told apart.
func (s *Server) subscribeByStream(ctx context.Context, c rpc.Stream) error {
	s.streamWarning.Do(func() {
		s.Log.Warn("an agent subscribes with the protocol of release 0.1.0, which is no longer supported: "+
			"upgrade it to 0.2.0 or 0.3.0 first, and then to this release. If it runs 0.2.0, its usual connection has failed",
			zap.Stringer("from", rpc.SourceFrom(ctx)))
	})
	r := push.Request{Datacenter: rpc.DatacenterFrom(ctx), Hop: remote.Hop(ctx)}
	s.unnamedSessions.Add(1)
	defer s.unnamedSessions.Add(-1)
	return view.ServeStream(ctx, c, func(ctx context.Context, wake func()) (view.Subscriber, error) { return s.Subscribe(ctx, r, wake) })
}
