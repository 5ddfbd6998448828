package federation

import (
	"context"
	"errors"

	"consul.internal/internal/deadline"
	"consul.internal/internal/fault"
	"consul.internal/rpc"
	"consul.internal/rpc/remote"
	"go.uber.org/zap"
)

// Inbound returns the handler for calls from other agents. The handler runs each call on the
// in-process server, or forwards it for an agent that cannot reach the leader. It never waits
// for a leader, so that the caller can try the next server.
func (r *Router) Inbound() remote.Handler { return inbound{r} }

type inbound struct{ r *Router }

// Call performs an operation locally or forwards it.
func (h inbound) Call(ctx context.Context, method string, in, out any) error {
	local := h.r.deps.Local
	if local == nil {
		return fault.Newf(fault.NotFound, "unknown operation %q: this server may run an older version than the caller", method)
	}
	if dc := rpc.DatacenterOf(in); h.r.isRemote(dc) {
		if followed := h.r.deps.Followed(dc); followed != nil {
			return followed.Call(ctx, method, in, out)
		}
		return h.r.forwardRemote(ctx, dc, method, in, out)
	}
	err := local.Call(ctx, method, in, out)
	if !errors.Is(err, fault.NotLeader) || remote.Hop(ctx) >= remote.MaxHop {
		return err
	}
	return h.forward(ctx, local.LeaderID(), method, in, out)
}

// forward sends a call on to the leader, identified by its node ID.
func (h inbound) forward(ctx context.Context, id, method string, in, out any) error {
	leader, ok := h.r.ownServers().find(id)
	if !ok {
		return fault.Newf(fault.NoLeader, "No cluster leader")
	}
	h.r.deps.Logger.Debug("a call is handed on to the leader", zap.String("method", method),
		zap.String("leader", leader.Name), zap.Int("hop", remote.Hop(ctx)))
	c, err := h.r.pool.get(leader)
	if err != nil {
		return err
	}
	ctx, cancel := deadline.WithShare(ctx, forwardShare)
	defer cancel()
	if op := h.r.deps.Contract[method]; op.Idempotent && !waits(in) {
		led, done := h.r.whileLeads(ctx, id)
		defer done()
		ctx = led
	}
	err = c.Call(remote.WithHop(ctx, remote.MaxHop), method, in, out)
	if (remote.Lost(err) && errors.Is(err, fault.Unavailable)) || errors.Is(err, fault.NotLeader) {
		return fault.With(fault.NoLeader, err) // not performed; another server may reach the leader
	}
	return err
}

// ServeStream handles a stream locally or forwards it.
func (h inbound) ServeStream(ctx context.Context, name string, c rpc.Stream) error {
	if h.r.deps.Local == nil {
		return fault.Newf(fault.NotFound, "unknown stream %q: this server may run an older version than the caller", name)
	}
	if begin, there := h.target(ctx, name); there {
		return forwardStream(ctx, c, begin)
	}
	return h.r.deps.Local.ServeStream(ctx, name, c)
}
