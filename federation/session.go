package federation

import (
	"context"
	"errors"
	"net"
	"strings"

	"consul.internal/internal/fault"
	"consul.internal/rpc"
	"consul.internal/rpc/push"
	"consul.internal/rpc/remote"
	"consul.internal/view"
)

// key identifies the server to push.Pool. It includes the address, because a server with a new address needs a new connection.
func (sv Server) key() string { return sv.ID + " " + sv.Addr }

// Session opens a session for the subscriptions to a datacenter. It implements view.Source. If the session fails,
// its server is tried last next time.
func (r *Router) Session(ctx context.Context, datacenter string) (view.Session, error) {
	if feed := r.deps.FollowedFeed(datacenter); feed != nil {
		return feed.Session(ctx)
	}
	if !r.isRemote(datacenter) || r.deps.Local == nil {
		return openIn(ctx, r, datacenter, r.openSession)
	}
	routes, err := r.routes(datacenter, 0)
	if err != nil {
		return nil, err
	}
	return r.sessionOver(ctx, datacenter, routes)
}

// token returns the agent's DNS token, or "" without ACLs.
func (r *Router) token() string {
	if r.deps.Token == nil {
		return ""
	}
	return r.deps.Token()
}

func (r *Router) openSession(ctx context.Context, w route) (view.Session, error) {
	token := r.token() // the route was chosen for this one
	s, l, err := connect(ctx, r, w, func(ctx context.Context) (view.Session, error) { return r.sessionAt(ctx, w.server, w.limit) })
	if err != nil {
		return nil, err
	}
	if w.set.remote {
		w.set.answered(w.server.ID) // so that a recovered hub can be used as a relay immediately
	}
	return trackedSession{s, l, w.set.subscribed(w.server.ID), token}, nil
}

// sessionAt opens a session at one server. It tries even if gossip shows an unsupported release, because the server may have been
// upgraded since.
func (r *Router) sessionAt(ctx context.Context, sv Server, limit view.Detour) (view.Session, error) {
	s, err := r.pushSession(ctx, sv, limit)
	switch {
	case err == nil:
		return r.deps.Gate.Session(ctx, sv.Datacenter, s), nil
	case !errors.Is(err, push.ErrUnanswered):
		return nil, err
	}
	return nil, fault.With(fault.Unavailable, &remote.LostError{Addr: sv.Addr, Err: err})
}

// pushSession opens a push session at sv. A client agent dials a new connection for each session. A server shares one connection
// among all its sessions at sv.
func (r *Router) pushSession(ctx context.Context, sv Server, limit view.Detour) (view.Session, error) {
	to := push.Request{Datacenter: rpc.DatacenterFrom(ctx), Hop: max(remote.Hop(ctx), 1), Node: r.cfg.NodeName, Limit: limit}
	dial := func(ctx context.Context) (net.Conn, error) {
		c, err := r.deps.DialNames(ctx, sv)
		if err != nil {
			return nil, fault.With(fault.Unavailable, &remote.LostError{Addr: sv.Addr, Err: err})
		}
		return c, nil
	}
	if r.deps.Local != nil {
		return r.shared.Open(ctx, sv.key(), dial, to)
	}
	c, err := dial(ctx)
	if err != nil {
		return nil, err
	}
	return r.push.Open(ctx, c, to, r.cfg.Heartbeat)
}

type trackedSession struct {
	view.Session
	link  *link
	ended func()
	token string // the DNS token before the session was dialed
}

func (s trackedSession) Recv() (view.Event, error) {
	e, err := s.Session.Recv()
	if s.link.route.relay && e.End == view.EndUnavailable && e.Refused != "" { // the relay's own token lacks rights
		s.link.r.relayHistory.markUnfit(s.link.dc)
	}
	if l := s.link; err == nil && l.route.server.Indirect && s.token != l.r.token() {
		return view.Event{}, fault.Newf(fault.Unavailable, "the DNS token has changed, so the hub may share the names of %s now", l.dc)
	}
	if l := s.link; l.route.relay && e.End == view.EndDenied && e.Refused == view.RefusedOther && l.r.isBehindHub(l.dc) {
		// The relay has refused the token. Allow a connection forwarded by a hub instead, so that the target datacenter itself
		// filters the names for this token.
		l.r.relayHistory.markDenied(l.dc, s.token)
		e.End, e.Refused = view.EndUnavailable, view.RefusedNarrow
	}
	if l := s.link; l.route.relay && !l.heard && err == nil {
		// Any event, even a refusal of the token, shows that the relay has a path to the datacenter.
		l.heard = true
		l.r.relayHistory.addSource(l)
	}
	if l := s.link; l.route.relay && !l.proved && err == nil && e.Position != (view.Position{}) {
		l.proved = true // prefer this relay for calls too, since its connections are open
		l.r.relayHistory.markWorking(l.dc, l.route.server.ID)
	}
	return e, s.link.received(err)
}

func (s trackedSession) Close() error {
	s.ended()
	if s.link.route.relay {
		s.link.r.relayHistory.removeSource(s.link)
	}
	return s.link.close(s.Session, s.Responsive())
}

func (s trackedSession) Peer() view.Peer {
	w := s.link.route
	text := "server " + w.server.Name + " of " + w.server.Datacenter + " at " + w.server.Addr
	via := view.Via{Forwarded: w.server.Indirect}
	if w.relay {
		via = view.Via{Server: strings.TrimSuffix(w.server.Name, "."+w.server.Datacenter), Datacenter: w.server.Datacenter}
		text += ", which forwards the data of another server"
	}
	p := s.Session.Peer()
	p.Description, p.Relayed, p.Via, p.Handshake, p.Others = text, w.relay, via, s.link.took, s.others
	p.Limit, p.Trip = w.limit, s.link.r.pool.trip(w.server)
	if w.relay {
		p.Shortcuts = s.shortcuts
	}
	return p
}

// shortcuts returns the responsive servers of the datacenter that are nearer than the session's relay. A near relay has none.
func (s trackedSession) shortcuts() (nearer []view.Opener) {
	r, dc := s.link.r, s.link.dc
	excess := r.pool.trip(s.link.route.server).Excess()
	for _, w := range r.newDirectRoutes(dc, map[string]bool{}) {
		if r.pool.trip(w.server).Excess() < excess {
			nearer = append(nearer, func(ctx context.Context) (view.Session, error) { return r.sessionOver(ctx, dc, []route{w}) })
		}
	}
	return nearer
}

// others returns the other servers that can serve the same session, in order of preference.
func (s trackedSession) others() []view.Opener {
	r, dc, own := s.link.r, s.link.dc, s.link.route
	across := r.isRemote(dc) && r.deps.Local != nil
	var routes []route
	if across {
		routes, _ = r.routes(dc, 0) // an unknown datacenter has no routes
	} else {
		for _, sv := range own.set.candidates() {
			routes = append(routes, route{server: sv, set: own.set})
		}
	}
	var others []view.Opener
	for _, other := range routes {
		if other.server.ID == own.server.ID || (other.server.Indirect && !r.mayForwardNames(dc)) {
			continue
		}
		others = append(others, func(ctx context.Context) (view.Session, error) {
			if across {
				return r.sessionOver(ctx, dc, []route{other})
			}
			if dc != "" {
				ctx = rpc.ToDatacenter(ctx, dc)
			}
			return r.openSession(ctx, other)
		})
	}
	return others
}
