package view_test

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/view"
)

// detour is a source that leads to origin until it is given a relay. It counts the events from that relay.
type detour struct {
	origin *network
	relay  atomic.Pointer[view.Relay]
	events atomic.Int64
}

func (d *detour) Session(ctx context.Context, datacenter string) (view.Session, error) {
	relay := d.relay.Load()
	if relay == nil {
		return d.origin.Session(ctx, datacenter)
	}
	s, err := relay.Session(ctx, nil)
	return countedSession{s, &d.events}, err
}

// countedSession takes a millisecond for each event, so that fake time passes while events circulate.
type countedSession struct {
	view.Session
	events *atomic.Int64
}

func (s countedSession) Recv() (view.Event, error) {
	time.Sleep(time.Millisecond)
	s.events.Add(1)
	return s.Session.Recv()
}

// TestRingOfRelaysIsQuiet checks two servers that take each other for servers of the remote datacenter, as during its rename.
func TestRingOfRelaysIsQuiet(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		origin := newServer()
		origin.apply(5, set("a", "w", "web", ""))
		source := &detour{origin: newNetwork(origin)}
		first := newMirror(t, source, remote)
		second := behind(t, first)
		time.Sleep(time.Second)
		source.relay.Store(view.NewRelay(second, view.DefaultFeedConfig()))
		source.origin.drop()
		time.Sleep(2 * time.Second)
		if got := source.events.Load(); got == 0 || got > 100 {
			t.Errorf("the ring has carried %d events in two seconds, want a few", got)
		}
	})
}
