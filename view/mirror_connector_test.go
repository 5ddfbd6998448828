package view

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"
)

// silentServer is a Source whose sessions send nothing. As a sessionHandler, it records what the connector does.
type silentServer struct {
	sessionHandler
	calls []string
	ended func(error)
}

func (s *silentServer) Session(ctx context.Context, _ string) (Session, error) {
	return silentSession{ctx: ctx}, nil
}

func (s *silentServer) attach(Peer) *serverSession {
	s.calls = append(s.calls, "attach")
	return new(serverSession)
}

func (s *silentServer) nextAsk() (Ask, bool)   { return Ask{}, false }
func (s *silentServer) heartbeatOverdue()      { s.calls = append(s.calls, "overdue") }
func (s *silentServer) detach()                { s.calls = append(s.calls, "detach") }
func (s *silentServer) sessionEnded(err error) { s.ended(err) }

type silentSession struct {
	Session
	ctx context.Context
}

func (s silentSession) Recv() (Event, error) {
	<-s.ctx.Done()
	return Event{}, s.ctx.Err()
}

func (silentSession) Ping() error  { return nil }
func (silentSession) Peer() Peer   { return Peer{} }
func (silentSession) Close() error { return nil }

func TestConnectorEndsASilentSession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancelCause(t.Context())
		s := &silentServer{ended: cancel}
		c := connector{cfg: new(DefaultMirrorConfig("dc1")), source: s, handler: s, log: zap.NewNop()}
		began := time.Now()
		c.run(ctx)
		if err := context.Cause(ctx); !errors.Is(err, errSilent) || time.Since(began) != 3*c.cfg.Heartbeat {
			t.Errorf("the session ends after %v with %v, want three silent heartbeats", time.Since(began), err)
		}
		if want := []string{"attach", "overdue", "detach"}; !slices.Equal(s.calls, want) {
			t.Errorf("the handler got %v, want %v", s.calls, want)
		}
	})
}
