package daemon

import (
	"context"
	"time"

	"consul.internal/federation"
	"consul.internal/rpc"
	"consul.internal/view"
)

// viewSource implements view.Source by subscribing to a server or to a followed datacenter's copy.
type viewSource struct {
	router  *federation.Router
	bridges *bridges
}

// Session implements view.Source.
func (s viewSource) Session(ctx context.Context, datacenter string) (view.Session, error) {
	if c := s.bridges.catalog(datacenter); c != nil {
		return c.feed.Session(ctx)
	}
	return sessionOver(s.router.StreamIn(ctx, datacenter, rpc.ViewFollow.Name))
}

func sessionOver(c rpc.Stream, err error) (view.Session, error) {
	if err != nil {
		return nil, err
	}
	return viewSession{view.NewStreamSession(c), c}, nil
}

// viewSession extends a view.Session with information about its underlying stream.
type viewSession struct {
	view.Session
	c rpc.Stream
}

// Relayed reports whether another datacenter relays the session.
func (s viewSession) Relayed() bool {
	r, ok := s.c.(federation.Relayed)
	return ok && r.Relayed()
}

// Others implements view.Alternatives.
func (s viewSession) Others() (others []view.Opener) {
	servers, ok := s.c.(interface {
		Others() []federation.StreamOpener
	})
	if !ok {
		return nil
	}
	for _, open := range servers.Others() {
		others = append(others, func(ctx context.Context) (view.Session, error) { return sessionOver(open(ctx)) })
	}
	return others
}

// Handshake returns how long the server took to accept the session.
func (s viewSession) Handshake() time.Duration {
	if h, ok := s.c.(interface{ Handshake() time.Duration }); ok {
		return h.Handshake()
	}
	return 0
}

// Ping requests a heartbeat from the server, if the server's version supports that.
func (s viewSession) Ping() error {
	if p, ok := s.c.(interface{ Ping() error }); ok {
		return p.Ping()
	}
	return nil
}

// Peer returns the name of the server at the other end.
func (s viewSession) Peer() string {
	if p, ok := s.c.(interface{ Peer() string }); ok {
		return p.Peer()
	}
	return ""
}
