package view_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/view"
)

// sourceFunc is a view.Source for one datacenter.
type sourceFunc view.Opener

func (f sourceFunc) Session(ctx context.Context, _ string) (view.Session, error) { return f(ctx) }

type sessionWith struct {
	view.Session
	peer view.Peer
}

func (s sessionWith) Peer() view.Peer { return s.peer }

// as returns an Opener whose sessions come from src, and name another peer.
func as(src view.Source, peer view.Peer) sourceFunc {
	return func(ctx context.Context) (view.Session, error) {
		s, err := src.Session(ctx, "dc1")
		if err != nil {
			return nil, err
		}
		return sessionWith{s, peer}, nil
	}
}

func TestRelayKeepsLimit(t *testing.T) {
	relayed := view.Peer{Relayed: true}
	chained := view.Peer{Relayed: true, Limit: view.Detour{Relays: 1}}
	for _, tt := range []struct {
		source view.Peer
		limit  view.Detour
		want   error
	}{
		{relayed, view.Detour{}, view.ErrRelayed},
		{relayed, view.Detour{Relays: 1}, nil},
		{chained, view.Detour{Relays: 1}, view.ErrRelayed},
		{chained, view.Detour{Relays: 2}, nil},
	} {
		bubble(t, func(t *testing.T) {
			far := newServer()
			far.apply(5, set("a", "w", "web", ""))
			relay := view.NewRelay(newMirror(t, as(newNetwork(far), tt.source), remote), view.DefaultFeedConfig())
			time.Sleep(time.Second)
			s, err := relay.Subscribe(t.Context(), &tt.limit, func() {})
			if err == nil {
				defer s.Close()
			}
			if !errors.Is(err, tt.want) {
				t.Errorf("%+v: opening the session = %v, want %v", tt, err, tt.want)
			}
		})
	}
}

// A relay that waited for its own interval would make the names older with each link of a chain.
func TestChainedRelayPassesHeartbeatsOn(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newServer()
		s.apply(5, set("a", "w", "web", ""))
		cfg := view.DefaultFeedConfig()
		hub := view.NewRelay(newMirror(t, as(newNetwork(s), view.Peer{Relayed: true}), remote), cfg)
		time.Sleep(time.Second)
		site, err := hub.Subscribe(t.Context(), &view.Detour{Relays: 1}, func() {})
		if err != nil {
			t.Fatal(err)
		}
		defer site.Close()
		for i := range 3 {
			time.Sleep(cfg.Heartbeat)
			synctest.Wait()
			if e, ok, _, err := site.Next(false); !ok || !e.Heartbeat {
				t.Fatalf("after heartbeat %d of the source, the site gets %+v, %v", i, e, err)
			}
		}
	})
}
