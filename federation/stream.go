package federation

import (
	"context"
	"errors"
	"io"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/rpc"
	"consul.internal/rpc/push"
	"consul.internal/rpc/remote"
)

// Stream opens a stream to a server in the datacenter named in ctx, or in the local datacenter by
// default. It implements rpc.Streamer.
func (r *Router) Stream(ctx context.Context, name string) (rpc.Stream, error) {
	return r.StreamIn(ctx, rpc.DatacenterFrom(ctx), name)
}

// Relayed is implemented by streams that can report whether they reach their datacenter through
// a relay.
type Relayed interface{ Relayed() bool }

// StreamIn opens a stream to the given datacenter, directly or through a relay; "" means the
// local datacenter. If the stream fails, its server is tried last next time.
func (r *Router) StreamIn(ctx context.Context, datacenter, name string) (rpc.Stream, error) {
	if r.isRemote(datacenter) {
		ctx = rpc.ToDatacenter(ctx, datacenter)
		if r.deps.Local != nil {
			return r.streamRemote(ctx, datacenter, name)
		}
	}
	set := r.ownServers()
	err := fault.Newf(fault.NoLeader, "No known Consul servers")
	for _, sv := range set.candidates() {
		if ctx.Err() != nil {
			return nil, fault.With(fault.Unavailable, context.Cause(ctx))
		}
		stream, failed := r.openStream(ctx, route{server: sv, set: set}, name)
		if failed == nil || errors.Is(failed, fault.Conflict) { // no other server would decide otherwise
			return stream, failed
		}
		if !errors.Is(err, fault.NotFound) { // a server's answer says more than the silence of the next
			err = failed
		}
	}
	return nil, err
}

// streamRemote opens a stream to a remote datacenter. A relay's failure to reach dc shows up
// only on the first Recv, after which the next attempt picks a different relay.
func (r *Router) streamRemote(ctx context.Context, dc, name string) (rpc.Stream, error) {
	routes, err := r.routes(dc, remote.Hop(ctx))
	if err != nil {
		return nil, err
	}
	err = fault.Newf(fault.Unavailable, "no server of datacenter %s can be reached: check them with \"consul members -wan\"", dc)
	for _, w := range routes {
		if ctx.Err() != nil {
			return nil, fault.With(fault.Unavailable, context.Cause(ctx))
		}
		stream, failed := r.openStream(w.onward(ctx), w, name)
		if failed == nil {
			return stream, nil
		}
		err = failed
	}
	return nil, err
}

// onward returns ctx with the hop count for the next server on a route to a remote datacenter.
func (w route) onward(ctx context.Context) context.Context {
	hop := remote.Hop(ctx) + 1
	if w.relay {
		hop = max(hop, relayHop)
	}
	return remote.WithHop(ctx, hop)
}

// openStream opens a stream to one server. It gives up after firstTry.
func (r *Router) openStream(ctx context.Context, w route, name string) (rpc.Stream, error) {
	life, cancel := context.WithCancelCause(ctx)
	began := time.Now()
	late := time.AfterFunc(firstTry, func() { cancel(errTooLate) })
	stream, err := r.streamAt(life, w.server, name)
	if !late.Stop() && err == nil {
		err = errors.Join(errTooLate, stream.Close())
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
		return nil, err
	}
	tracked := &trackedStream{
		Stream: stream, ctx: ctx, cancel: cancel, r: r, route: w, dc: rpc.DatacenterFrom(ctx), name: name, took: time.Since(began),
	}
	if name == rpc.ViewFollow.Name {
		tracked.ended = w.set.subscribed(w.server.ID)
	}
	return tracked, nil
}

// streamAt opens a stream to sv. View subscriptions use a dedicated connection unless the server
// is too old to support that.
func (r *Router) streamAt(ctx context.Context, sv Server, name string) (rpc.Stream, error) {
	if name == rpc.ViewFollow.Name && r.deps.DialNames != nil {
		c, err := r.deps.DialNames(ctx, sv)
		if err != nil {
			return nil, fault.With(fault.Unavailable, &remote.LostError{Addr: sv.Addr, Err: err})
		}
		to := push.Request{Datacenter: rpc.DatacenterFrom(ctx), Hop: max(remote.Hop(ctx), 1), Node: r.cfg.NodeName}
		s, err := r.push.Open(ctx, c, to, r.cfg.Heartbeat)
		if err == nil {
			return s, nil
		}
		if !errors.Is(err, push.ErrUnsupported) {
			return nil, err
		}
	}
	c, err := r.pool.get(sv)
	if err != nil {
		return nil, err
	}
	return c.Stream(ctx, name)
}

var errTooLate = fault.Newf(fault.Unavailable,
	"a server did not accept this agent's subscription or snapshot transfer in time; it may be overloaded or cut off: "+
		"check it with \"consul doctor\"")

// trackedStream reports stream failures to the Router, so that it prefers other servers next time.
type trackedStream struct {
	rpc.Stream
	ctx    context.Context
	cancel context.CancelCauseFunc
	r      *Router
	route  route
	dc     string
	name   string
	took   time.Duration
	ended  func() // optional
}

// Handshake returns how long the server took to accept the stream.
func (w *trackedStream) Handshake() time.Duration { return w.took }

// StreamOpener opens a stream at one particular server.
type StreamOpener func(context.Context) (rpc.Stream, error)

// Others returns the other servers at which the same stream can be opened, in the order of preference.
func (w *trackedStream) Others() []StreamOpener {
	r := w.r
	across := r.isRemote(w.dc) && r.deps.Local != nil
	var routes []route
	if across {
		routes, _ = r.routes(w.dc, 0) // a datacenter that is not known has none
	} else {
		for _, sv := range w.route.set.candidates() {
			routes = append(routes, route{server: sv, set: w.route.set})
		}
	}
	var others []StreamOpener
	for _, other := range routes {
		if other.server.ID == w.route.server.ID {
			continue
		}
		others = append(others, func(ctx context.Context) (rpc.Stream, error) {
			if w.dc != "" {
				ctx = rpc.ToDatacenter(ctx, w.dc)
			}
			if across {
				ctx = other.onward(ctx)
			}
			return r.openStream(ctx, other, w.name)
		})
	}
	return others
}

// Relayed reports whether the server forwards the stream.
func (w *trackedStream) Relayed() bool { return w.route.relay }

// Peer returns a human-readable description of the server.
func (w *trackedStream) Peer() string {
	text := "server " + w.route.server.Name + " of " + w.route.server.Datacenter + " at " + w.route.server.Addr
	if w.route.relay {
		text += ", which forwards the data of another server"
	}
	return text
}

// Ping asks the server for a heartbeat, if the underlying stream supports it.
func (w *trackedStream) Ping() error {
	if p, ok := w.Stream.(interface{ Ping() error }); ok {
		return p.Ping()
	}
	return nil
}

// Recv waits for the next message.
func (w *trackedStream) Recv(into any) error {
	err := w.Stream.Recv(into)
	switch {
	case err == nil || errors.Is(err, io.EOF):
	case w.ctx.Err() == nil && !errors.Is(err, context.Canceled):
		w.r.recordResult(w.route.set, w.route.server, err)
		if w.route.relay {
			w.r.relayHistory.markFailed(w.dc, w.route.server.ID) // assume that the relay cannot reach the datacenter
		}
	}
	return err
}

// Close closes the underlying stream and cancels its context.
func (w *trackedStream) Close() error {
	if errors.Is(context.Cause(w.ctx), fault.Unavailable) { // the receiver gave up on this server
		w.route.set.demote(w.route.server.ID, true)
	}
	if w.ended != nil {
		w.ended()
	}
	err := w.Stream.Close()
	w.cancel(context.Canceled)
	return err
}

// StreamTo opens a stream to the server with the given node ID.
func (r *Router) StreamTo(ctx context.Context, id, name string) (rpc.Stream, error) {
	sv, ok := r.ownServers().find(id)
	if !ok {
		return nil, fault.Newf(fault.Unavailable, "no server has the node ID %q: \"consul operator raft list-peers\" lists the servers", id)
	}
	c, err := r.pool.get(sv)
	if err != nil {
		return nil, err
	}
	return c.Stream(ctx, name)
}
