package daemon

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/rpc"
	"consul.internal/server"
	"consul.internal/view"
)

// cachedHealth is a client agent's Caller that answers ?cached service health reads from the same
// view that DNS uses. It forwards all other requests, and any read that the view cannot answer.
type cachedHealth struct {
	rpc.Caller
	names    *view.Mirror
	own      string // the agent's datacenter
	wait     time.Duration
	waitMost time.Duration
	// tokenFits reports whether token may read everything in the view.
	tokenFits func(token string) bool
}

// Call implements rpc.Caller.
func (r cachedHealth) Call(ctx context.Context, method string, in, out any) error {
	req, isRead := in.(*rpc.ServiceRequest)
	reply, fits := out.(*rpc.InstancesReply)
	if method != rpc.HealthService.Name || !isRead || !fits || !r.canAnswer(req) {
		return r.Caller.Call(ctx, method, in, out)
	}
	err := r.health(ctx, req, reply)
	if fault.Of(err) == fault.Unavailable && ctx.Err() == nil {
		return r.Caller.Call(ctx, method, in, out) // the view has no data yet; fall back to the servers
	}
	return err
}

// canAnswer reports whether the request can be served from the view.
func (r cachedHealth) canAnswer(in *rpc.ServiceRequest) bool {
	return in.Cached && (in.Datacenter == "" || in.Datacenter == r.own) && in.Service != "" && !catalog.IsDerived(in.Service) &&
		!in.Connect && !in.Ingress && !in.Central && in.Near == "" && r.tokenFits(in.Token)
}

func (r cachedHealth) health(ctx context.Context, in *rpc.ServiceRequest, out *rpc.InstancesReply) error {
	waiting := ctx
	if in.MinIndex > 0 {
		wait := in.MaxWait
		if wait <= 0 {
			wait = r.wait
		}
		wait = min(wait, r.waitMost)
		var cancel context.CancelFunc
		// Add jitter, as the servers do, so that simultaneous requests do not all time out together.
		waiting, cancel = context.WithTimeout(ctx, wait+rand.N(wait/16+1))
		defer cancel()
	}
	svc, st, err := r.names.Follow(waiting, in.Service, in.MinIndex)
	if err != nil {
		return err
	}
	if ctx.Err() != nil {
		return fault.With(fault.Unavailable, context.Cause(ctx))
	}
	if svc != nil {
		if out.Instances, err = server.Choose(in, svc.Instances); err != nil {
			return err
		}
	} else if _, err := server.Choose(in, nil); err != nil {
		return err // report an invalid filter even if there is nothing to filter
	}
	out.Index = max(st.Index, 1)
	out.KnownLeader, out.Consistency = !st.Stale, in.Consistency
	out.NotModified = in.MinIndex > 0 && out.Index <= in.MinIndex && errors.Is(waiting.Err(), context.DeadlineExceeded)
	if st.Stale {
		out.Age, out.LastContact = st.Age, st.Age
	}
	return nil
}
