package federation

import (
	"context"
	"errors"
	"io"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/rpc"
	"consul.internal/rpc/remote"
	"consul.internal/view"
)

// Stream opens a stream to a server in the datacenter named in ctx, or in the local datacenter by
// default. It implements rpc.Streamer.
func (r *Router) Stream(ctx context.Context, name string) (rpc.Stream, error) {
	return r.StreamIn(ctx, rpc.DatacenterFrom(ctx), name)
}

// StreamIn opens a stream to the given datacenter, directly or through a relay; "" means the
// local datacenter. If the stream fails, its server is tried last next time.
func (r *Router) StreamIn(ctx context.Context, datacenter, name string) (rpc.Stream, error) {
	if err := r.deps.Gate.CheckStream(datacenter, name); err != nil {
		return nil, err
	}
	return openIn(ctx, r, datacenter, func(ctx context.Context, w route) (rpc.Stream, error) {
		stream, l, err := connect(ctx, r, w, func(ctx context.Context) (rpc.Stream, error) { return r.streamAt(ctx, w.server, name) })
		if err != nil {
			return nil, err
		}
		return trackedStream{stream, l}, nil
	})
}

// openIn calls open for each route to a datacenter in turn, until one succeeds. S is a stream or a session.
func openIn[S any](ctx context.Context, r *Router, datacenter string, open func(context.Context, route) (S, error)) (S, error) {
	if r.isRemote(datacenter) {
		ctx = rpc.ToDatacenter(ctx, datacenter)
		if r.deps.Local != nil {
			return openRemote(ctx, r, datacenter, open)
		}
	}
	var none S
	set := r.ownServers()
	err := fault.Newf(fault.NoLeader, "No known Consul servers")
	for _, sv := range set.candidates() {
		if ctx.Err() != nil {
			return none, fault.With(fault.Unavailable, context.Cause(ctx))
		}
		opened, failed := open(ctx, route{server: sv, set: set})
		if failed == nil || errors.Is(failed, view.ErrRemoved) { // every other server would return ErrRemoved too
			return opened, failed
		}
		if !errors.Is(err, fault.NotFound) { // a NotFound reply is more informative than a later server's failure
			err = failed
		}
	}
	return none, err
}

// openRemote opens a stream or session from this server to the remote datacenter dc, trying each route in turn. A relay's failure
// to reach dc shows up only on the first Recv, after which the next attempt picks a different relay.
func openRemote[S any](ctx context.Context, r *Router, dc string, open func(context.Context, route) (S, error)) (S, error) {
	var none S
	routes, err := r.routes(dc, remote.Hop(ctx))
	if err != nil {
		return none, err
	}
	err = errNoServer(dc)
	for _, w := range routes {
		if ctx.Err() != nil {
			return none, fault.With(fault.Unavailable, context.Cause(ctx))
		}
		opened, failed := open(w.onward(ctx), w)
		if failed == nil {
			return opened, nil
		}
		err = failed
	}
	return none, err
}

// onward returns ctx with the hop count for the next server on a route to a remote datacenter.
func (w route) onward(ctx context.Context) context.Context {
	return remote.WithHop(ctx, w.nextHop(remote.Hop(ctx)))
}

// connect opens a stream or a session at one server by calling dial. It gives up after firstTry, plus the path's slack.
func connect[S io.Closer](ctx context.Context, r *Router, w route, dial func(context.Context) (S, error)) (S, *link, error) {
	life, cancel := context.WithCancelCause(ctx)
	cluster := w.set.life
	if target := r.serversOf(rpc.DatacenterFrom(ctx)); w.relay && target != nil {
		cluster = target.life
	}
	unwatch := context.AfterFunc(cluster, func() { cancel(errReplaced) })
	context.AfterFunc(life, func() { unwatch() })
	began := time.Now()
	trip := r.pool.trip(w.server)
	inTime := trip.AfterFunc(firstTry, func() { cancel(errTooLate) })
	opened, err := dial(trip.Dialing(life))
	if !inTime() && err == nil {
		err = errors.Join(errTooLate, opened.Close())
	}
	if err != nil {
		cancel(err)
		switch {
		case ctx.Err() != nil:
		case errors.Is(err, fault.RateLimited): // the server has too many streams
			w.set.demote(w.server.ID, true)
		default:
			r.recordResult(w.set, w.server, err)
		}
		return opened, nil, err
	}
	return opened, &link{ctx: ctx, cancel: cancel, r: r, route: w, dc: rpc.DatacenterFrom(ctx), took: time.Since(began)}, nil
}

// streamAt opens a stream on the pooled RPC connection to sv.
func (r *Router) streamAt(ctx context.Context, sv Server, name string) (rpc.Stream, error) {
	c, err := r.pool.get(sv)
	if err != nil {
		return nil, err
	}
	return c.Stream(ctx, name)
}

var errReplaced = fault.Newf(fault.NoRoute, "the server may pass on the data of a cluster that is not in use")

var errTooLate = fault.Newf(fault.Unavailable,
	"a server did not accept this agent's subscription or snapshot transfer in time; it may be overloaded or cut off: "+
		"check it with \"consul doctor\"")

// link reports the failures of an open stream or session to the Router, so that it prefers other servers next time.
type link struct {
	ctx    context.Context
	cancel context.CancelCauseFunc
	r      *Router
	route  route
	dc     string
	took   time.Duration // how long the server took to accept
	heard  bool          // the relay has sent an event; used only by Recv
	proved bool          // the relay has passed on names; used only by Recv
}

// received records a failed Recv in the Router, and returns err.
func (l *link) received(err error) error {
	if err != nil && !errors.Is(err, io.EOF) && l.ctx.Err() == nil && !errors.Is(err, context.Canceled) {
		l.r.recordResult(l.route.set, l.route.server, err)
		if l.route.relay {
			l.r.relayHistory.markFailed(l.dc, l.route.server.ID) // assume that the relay cannot reach the datacenter
		}
	}
	return err
}

// close closes the stream or session and cancels its context. If the receiver gave up on the server, the server is demoted. A relay
// that is still responsive is marked as failed only for l.dc, and stays in use for other datacenters.
func (l *link) close(c io.Closer, responsive bool) error {
	switch {
	case !errors.Is(context.Cause(l.ctx), fault.Unavailable): // the receiver has not given up on this server
	case l.route.relay && responsive:
		l.r.relayHistory.markFailed(l.dc, l.route.server.ID)
	default:
		l.route.set.demote(l.route.server.ID, true)
	}
	err := c.Close()
	l.cancel(context.Canceled)
	return err
}

type trackedStream struct {
	rpc.Stream
	link *link
}

func (s trackedStream) Recv(into any) error { return s.link.received(s.Stream.Recv(into)) }

func (s trackedStream) Close() error { return s.link.close(s.Stream, false) }

// StreamTo opens a stream to the server with the given node ID.
func (r *Router) StreamTo(ctx context.Context, id, name string) (rpc.Stream, error) {
	sv, ok := r.ownServers().find(id)
	if !ok {
		return nil, fault.Newf(fault.Unavailable, "no server has the node ID %q: \"consul operator raft list-peers\" lists the servers", id)
	}
	return r.streamAt(ctx, sv, name)
}
