package server

import (
	"context"
	"errors"
	"time"

	"consul.internal/catalog"
	"consul.internal/internal/fault"
	"consul.internal/query"
	"consul.internal/rpc"
	"consul.internal/server/authz"
	"consul.internal/view"
	"go.uber.org/zap"
)

// Names looks up remote datacenters' services in an in-memory view, like zone.Source.
type Names interface {
	Service(ctx context.Context, datacenter, name string) (*view.Service, view.State, error)
}

const (
	// failoverTimeout bounds the request to one datacenter if the client sets no deadline. It
	// allows for several attempts with an intercontinental round trip each.
	failoverTimeout = 3 * time.Second
	// failoverShare is the fraction of the client's remaining time that failover may use, so that
	// the answer still arrives before the deadline.
	failoverShare = 0.8
	// viewTimeout bounds the fallback lookup in the view after a datacenter fails to respond.
	viewTimeout = 50 * time.Millisecond
)

// failOver tries remote datacenters, in the order given by the query's failover policy, if there
// are no local instances.
func (s queryOps) failOver(ctx context.Context, q *query.Query, in *rpc.QueryExecuteRequest, out *rpc.QueryExecuteReply) {
	if len(out.Instances) > 0 || !q.Service.Failover.Enabled() {
		return
	}
	known, err := catalogOps(s).datacenters(ctx, &rpc.DatacentersRequest{ReadOptions: rpc.ReadOptions{Target: rpc.Target{Token: in.Token}}})
	if err != nil {
		s.deps.Log.Warn("prepared query cannot fail over: could not list the datacenters; only the local result is returned", zap.String("query", in.Query), zap.Error(err))
		return
	}
	plan := q.Service.Failover.Plan(s.cfg.Datacenter, known.Datacenters)
	home := out.Stale // if the local result is stale, a followed cluster's instances may have recovered
	for i, dc := range plan {
		out.Failovers++
		tried, cancel := attemptContext(ctx, len(plan)-i)
		found, err := s.executeAt(tried, dc, q, in)
		cancel()
		if err != nil {
			s.deps.Log.Debug("prepared query failover: a datacenter did not answer",
				zap.String("query", in.Query), zap.String("datacenter", dc), zap.Error(err))
			continue
		}
		out.Datacenter, out.Instances, out.Stale = dc, found.Instances, found.Stale || home
		if len(out.Instances) > 0 {
			break
		}
	}
	for _, t := range q.Service.Failover.Targets { // a peer counts as a target that did not answer
		if t.Peer != "" {
			out.Failovers++
		} else if len(out.Instances) > 0 && catalog.EqualFold(t.Datacenter, out.Datacenter) {
			break
		}
	}
}

// attemptContext returns the context for the next failover attempt, dividing the available time
// evenly among the attempts that are left.
func attemptContext(ctx context.Context, left int) (context.Context, context.CancelFunc) {
	limit := failoverTimeout
	if deadline, ok := ctx.Deadline(); ok {
		limit = min(limit, time.Duration(float64(time.Until(deadline))*failoverShare)/time.Duration(left))
	}
	return context.WithTimeout(ctx, limit)
}

// executeAt executes a query in another datacenter.
func (s queryOps) executeAt(ctx context.Context, dc string, q *query.Query, in *rpc.QueryExecuteRequest) (*rpc.QueryExecuteReply, error) {
	remember := s.deps.Names != nil && !q.Service.Connect && !in.Connect
	// With ACLs, the view holds only what this server's token may read, which may be less than the
	// query's token may.
	if remember && in.Brief && !s.cfg.ACL.Enabled {
		out, err := s.executeFromView(ctx, dc, q, in.Limit)
		if !errors.Is(err, fault.NotFound) {
			return out, err
		}
	}
	out, err := s.executeByRPC(ctx, dc, q, in)
	if err == nil || !remember || errors.Is(err, fault.Denied) {
		return out, err // a denied query is not answered from memory either
	}
	late, cancel := context.WithTimeout(context.WithoutCancel(ctx), viewTimeout)
	defer cancel()
	v, denied := s.Filter(ctx, in.Target)
	if denied != nil {
		return nil, err
	}
	if out, err := s.executeFromView(late, dc, q, 0); err == nil {
		out.Instances = limited(authz.Readable(v, out.Instances, v.Instance), in.Limit)
		return out, nil
	}
	return nil, err
}

// executeFromView answers from this server's view of the other datacenter.
func (s queryOps) executeFromView(ctx context.Context, dc string, q *query.Query, limit int) (*rpc.QueryExecuteReply, error) {
	svc, st, err := s.deps.Names.Service(ctx, dc, catalog.Fold(q.Service.Service))
	if err != nil {
		return nil, err
	}
	out := &rpc.QueryExecuteReply{Stale: st.Stale}
	if svc != nil {
		out.Instances = limited(selectShuffled(q, svc.Instances), limit)
	}
	return out, nil
}

func (s queryOps) executeByRPC(ctx context.Context, dc string, q *query.Query, in *rpc.QueryExecuteRequest) (*rpc.QueryExecuteReply, error) {
	if s.deps.Remote == nil {
		return nil, fault.Newf(fault.NoRoute, "No path to datacenter")
	}
	opts := rpc.ReadOptions{Target: rpc.Target{Datacenter: dc, Token: in.Token}, Consistency: in.Consistency, MaxStale: in.MaxStale}
	return rpc.Call(ctx, s.deps.Remote, rpc.QueryExecuteRemote,
		&rpc.QueryRemoteRequest{ReadOptions: opts, Query: q, Limit: in.Limit, Connect: in.Connect})
}
