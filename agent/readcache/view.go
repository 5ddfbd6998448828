package readcache

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"consul.internal/acl"
	"consul.internal/internal/cpu"
	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/rpc"
	"consul.internal/view"
)

// View answers ?cached service health reads from Names. It forwards all other requests, and any read that
// the view cannot answer, to Next.
type View struct {
	Next                 rpc.Caller
	Names                Names
	Datacenter           string        // the local datacenter
	DefaultWait, MaxWait time.Duration // default and maximum wait time of a blocking query
	// Token returns the ACL token that filters the data in Names. Only requests with the same token are answered from Names. Token
	// is nil if ACLs are disabled.
	Token  func() string
	Tokens Tokens
	// Choose applies the request's tags and filters, as a server does.
	Choose func(context.Context, *rpc.ServiceRequest, []*catalog.Instance) ([]*catalog.Instance, error)
}

// Names is the part of view.Mirror that a View uses.
type Names interface {
	WaitService(ctx context.Context, service string, after uint64) (*view.Service, view.State, error)
}

func (r *View) Call(ctx context.Context, method string, in, out any) error {
	req, isRead := in.(*rpc.ServiceRequest)
	reply, fits := out.(*rpc.InstancesReply)
	if method != rpc.HealthService.Name || !isRead || !fits || !r.canAnswer(req) {
		return r.Next.Call(ctx, method, in, out)
	}
	err := r.health(ctx, req, reply)
	if fault.Of(err) == fault.Unavailable && ctx.Err() == nil {
		return r.Next.Call(ctx, method, in, out) // the view has no data yet; fall back to the servers
	}
	if err == nil && !reply.KnownLeader {
		if _, denial := r.Tokens.offline(ctx, req.Token); acl.DeniedByDownPolicy(denial) {
			return r.confirm(ctx, *req, reply, denial)
		}
	}
	return err
}

// confirm replaces a stale reply that the token may not get with that of a server. It returns denial if no server answers.
func (r *View) confirm(ctx context.Context, in rpc.ServiceRequest, out *rpc.InstancesReply, denial error) error {
	in.MinIndex, *out = 0, rpc.InstancesReply{} // a blocking query has waited already
	err := r.Next.Call(ctx, rpc.HealthService.Name, &in, out)
	if unanswered(err) {
		return denial
	}
	return err
}

// canAnswer reports whether the request can be served from the view.
func (r *View) canAnswer(in *rpc.ServiceRequest) bool {
	local := in.Datacenter == "" || in.Datacenter == r.Datacenter
	if !in.Cached || !local || !isPlain(in) {
		return false
	}
	return r.Token == nil || in.Token == r.Token()
}

func (r *View) health(ctx context.Context, in *rpc.ServiceRequest, out *rpc.InstancesReply) error {
	waiting := ctx
	if in.MinIndex > 0 {
		wait := in.MaxWait
		if wait <= 0 {
			wait = r.DefaultWait
		}
		wait = min(wait, r.MaxWait)
		var cancel context.CancelFunc
		// Add jitter, as the servers do, so that simultaneous requests do not all time out together.
		waiting, cancel = context.WithTimeout(ctx, wait+rand.N(wait/16+1))
		defer cancel()
	}
	_, _, unknown := r.Names.WaitService(view.NoWait(), in.Service, 0) // fails if the lookup below must ask a server
	svc, st, err := r.Names.WaitService(waiting, in.Service, in.MinIndex)
	if err != nil {
		return err
	}
	if in.MinIndex > 0 {
		cpu.Pace(ctx) // blocking queries wake in crowds
	}
	if ctx.Err() != nil {
		return fault.With(fault.Unavailable, context.Cause(ctx))
	}
	if svc != nil {
		if out.Instances, err = r.Choose(ctx, in, svc.Instances); err != nil {
			return err
		}
	} else if _, err := r.Choose(ctx, in, nil); err != nil {
		return err // report an invalid filter even if there is nothing to filter
	}
	out.Index, out.FromMemory = max(st.Index, 1), unknown == nil || st.Stale
	if svc != nil && !st.Stale && slices.ContainsFunc(svc.Instances, mayLackDefinition) {
		r.complete(ctx, *in, svc.Index, out)
	}
	out.KnownLeader, out.Consistency = !st.Stale, in.Consistency
	out.NotModified = in.MinIndex > 0 && out.Index <= in.MinIndex && errors.Is(waiting.Err(), context.DeadlineExceeded)
	if st.Stale {
		out.Age, out.LastContact = st.Age, st.Age
	}
	return nil
}

// mayLackDefinition reports whether an instance has an external check, whose definition the views do not get.
func mayLackDefinition(i *catalog.Instance) bool {
	hasAgent := slices.ContainsFunc(i.Checks, func(c *catalog.Check) bool { return c.CheckID == catalog.SerfHealth })
	return !hasAgent && slices.ContainsFunc(i.Checks, func(c *catalog.Check) bool { return c.Type != "" })
}

// complete replaces the instances with those of a server, if one answers soon and has the change at an index.
func (r *View) complete(ctx context.Context, in rpc.ServiceRequest, changed uint64, out *rpc.InstancesReply) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	in.MinIndex = 0 // a blocking query has waited already
	if whole, err := rpc.Call(ctx, r.Next, rpc.HealthService, &in); err == nil && whole.Applied >= changed {
		out.Instances, out.Filtered, out.FromMemory = whole.Instances, whole.Filtered, whole.FromMemory
	}
}
