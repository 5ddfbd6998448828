package view_test

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/internal/roundtrip"
	"consul.internal/model/changefeed"
	"consul.internal/view"
)

// timed returns the result of ask and how long it took.
func timed(t *testing.T, m *view.Mirror, name string) string {
	began := time.Now()
	return fmt.Sprint(ask(t, m, name), " after ", time.Since(began))
}

// TestFirstLookupWaitsForNoHeartbeat loses the heartbeat that follows the change of another name.
func TestFirstLookupWaitsForNoHeartbeat(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newServer()
		s.apply(5, set("a", "w", "web", ""), set("a", "d", "db", ""))
		far := newNetwork(s)
		rs := newRelays(t, 1, far)
		want(t, "another agent", ask(t, newMirror(t, rs, remote), "db"), "db: a/d")
		m := newMirror(t, rs, remote)
		ask(t, m, "web")
		time.Sleep(time.Second)
		far.count(func() { far.edit = func(e *view.Event) bool { return !e.Heartbeat } })
		s.apply(6, set("b", "w", "web", ""))
		synctest.Wait()
		want(t, "the changed name", timed(t, m, "web"), "web: a/w b/w after 0s")
		want(t, "the first lookup", timed(t, m, "db"), "db: a/d after 0s")
	})
}

// TestDenialWaitsOnlyForNearDatacenter also checks that a near one is asked, because the name may just have been registered.
func TestDenialWaitsOnlyForNearDatacenter(t *testing.T) {
	for trip, waited := range map[time.Duration]string{200 * time.Millisecond: "200ms", 700 * time.Millisecond: "0s"} {
		bubble(t, func(t *testing.T) {
			s := newServer()
			s.apply(5, set("a", "w", "web", ""))
			path, estimate := newNetwork(s), new(roundtrip.Estimate)
			estimate.Observe(trip)
			server := newMirror(t, sourceFunc(func(ctx context.Context) (view.Session, error) {
				return as(path, view.Peer{Trip: estimate})(ctx)
			}), remote)
			client := newMirror(t, &relays{list: []*view.Relay{view.NewRelay(server, view.DefaultFeedConfig())}}, remote)
			time.Sleep(time.Second)
			path.count(func() { path.lag = trip })
			for name, m := range map[string]*view.Mirror{"at the server": server, "at the client": client} {
				want(t, name, timed(t, m, name), "absent after "+waited)
				time.Sleep(3 * time.Second)
			}
		})
	}
}

// TestRelayEndsManySubscriptions removes more names at once than the outbox has room to report. None may stay frozen at the subscriber.
func TestRelayEndsManySubscriptions(t *testing.T) {
	bubble(t, func(t *testing.T) {
		const names = 1100
		origin := newServer()
		origin.apply(5, services(names)...)
		server := newMirror(t, newNetwork(origin), remote)
		client := behind(t, server)
		var removed []changefeed.Change
		for i := range names {
			ask(t, client, fmt.Sprint("s", i))
			removed = append(removed, gone("a", fmt.Sprint("s", i)))
		}
		server.SetSecret("another token")
		origin.apply(6, removed...)
		time.Sleep(5 * time.Second)
		for i := range names {
			if got := ask(t, client, fmt.Sprint("s", i)); got != "absent" {
				t.Fatalf("the deleted service s%d is %q", i, got)
			}
		}
	})
}
