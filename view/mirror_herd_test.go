package view_test

import (
	"context"
	"testing"
	"time"

	"go.uber.org/zap"

	"consul.internal/view"
)

// herdSize is the number of mirrors that stand in for the agents of a datacenter. It is large
// enough to average out their random pauses.
const herdSize = 200

// newHerd opens herdSize mirrors that believe that their datacenter has the given number of members.
func newHerd(t *testing.T, source view.Source, members int) {
	t.Helper()
	for range herdSize {
		newMirror(t, source, func(_ *view.MirrorConfig, d *view.MirrorDeps) {
			d.Members, d.Logger = func() int { return members }, zap.NewNop()
		})
	}
}

// servingNetwork returns a network with one server that has a catalog.
func servingNetwork() *network {
	s := newServer()
	s.apply(5, set("a", "w", "web", ""))
	return newNetwork(s)
}

// TestHerdRetriesByPoolSize checks that agents of a large datacenter try less often while no server
// answers.
func TestHerdRetriesByPoolSize(t *testing.T) {
	for _, tc := range []struct{ members, least, most int }{{10, 35, 60}, {10000, 6, 10}} {
		bubble(t, func(t *testing.T) {
			net := servingNetwork()
			net.mute = true
			newHerd(t, net, tc.members)
			<-time.After(time.Minute)
			if n := net.sessionsEver() / herdSize; n < tc.least || n > tc.most {
				t.Errorf("%d members: %d attempts in a minute, want %d to %d", tc.members, n, tc.least, tc.most)
			}
		})
	}
}

// TestHerdReturnsEvenly checks that agents which lost their servers at the same moment do not return
// in a burst.
func TestHerdReturnsEvenly(t *testing.T) {
	bubble(t, func(t *testing.T) {
		net := servingNetwork()
		newHerd(t, net, 10000)
		<-time.After(3 * time.Second)
		net.isolate(true)
		<-time.After(4 * time.Second)
		net.isolate(false)
		for second := range 21 {
			before := net.sessionsEver()
			<-time.After(time.Second)
			if n := net.sessionsEver() - before; n > herdSize/5 {
				t.Errorf("second %d: %d of %d agents returned", second, n, herdSize)
			}
		}
		if n := net.sessionsEver() - herdSize; n != herdSize {
			t.Errorf("%d of %d agents have returned", n, herdSize)
		}
	})
}

// overloaded is a view.Source whose sessions fall silent after three seconds.
type overloaded struct{ *network }

func (o overloaded) Session(ctx context.Context, dc string) (view.Session, error) {
	s, err := o.network.Session(ctx, dc)
	return fading{s, time.Now().Add(3 * time.Second)}, err
}

type fading struct {
	view.Session
	until time.Time
}

func (f fading) Recv() (view.Event, error) {
	for {
		if e, err := f.Session.Recv(); err != nil || time.Now().Before(f.until) {
			return e, err
		}
	}
}

// TestHerdBacksOffFromOverload checks that sessions which soon fall silent do not reset the backoff.
func TestHerdBacksOffFromOverload(t *testing.T) {
	bubble(t, func(t *testing.T) {
		net := servingNetwork()
		newHerd(t, overloaded{net}, 10000)
		<-time.After(time.Minute)
		if n := net.sessionsEver() / herdSize; n > 8 {
			t.Errorf("%d attempts in a minute, want at most 8", n)
		}
	})
}

// TestHerdFollowsRollingRestart checks that agents change servers at once when one server after the
// other closes their sessions.
func TestHerdFollowsRollingRestart(t *testing.T) {
	bubble(t, func(t *testing.T) {
		net := servingNetwork()
		newHerd(t, net, 10000)
		for restart := range 5 {
			<-time.After(5 * time.Second)
			before := net.sessionsEver()
			net.drop()
			<-time.After(100 * time.Millisecond)
			if n := net.sessionsEver() - before; n != herdSize {
				t.Fatalf("restart %d: %d of %d agents have changed servers", restart+1, n, herdSize)
			}
		}
	})
}
