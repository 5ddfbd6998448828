package server_test

import (
	"context"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/acl"
	"consul.internal/server"
	"consul.internal/server/backend"
	"consul.internal/test/servertest"
	"consul.internal/view"
)

// TestRevocationReachesSubscribers checks that a secondary without token replication ends the subscriptions of deleted tokens within
// their TTL and a few seconds, although a lookup of one token after the other would take minutes.
func TestRevocationReachesSubscribers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const agents, deleted, ttl = 2000, 100, 30 * time.Second
		var roundTrip, valid atomic.Int64
		valid.Store(agents)
		primary, err := acl.NewResolver(acl.ResolverConfig{Datacenter: "dc2", TTL: ttl}, func(_ context.Context, secret string) (*acl.Resolution, error) {
			time.Sleep(time.Duration(roundTrip.Load()))
			if n, _ := strconv.ParseInt(secret, 10, 64); n >= valid.Load() {
				return nil, acl.ErrNoToken()
			}
			return &acl.Resolution{Accessor: secret, Policies: acl.Builtin()}, nil
		})
		if err != nil {
			t.Fatal(err)
		}
		defer primary.Close()
		s, _ := servertest.OpenAs(t, true, time.Second, func(c *backend.Config, d *server.Deps) {
			c.ACL, c.Datacenter, c.PrimaryDatacenter, d.Primary = backend.ACL{Enabled: true}, "dc2", "dc1", primary
		})
		dir := view.NewDirectory()
		feed := view.NewFeed(view.DefaultFeedConfig(), view.FeedDeps{
			Origin: func() (string, uint64) { return "c", 1 }, LeaderAge: func() time.Duration { return 0 }, FilterFor: s.SubscriberFilter,
		}, dir)
		defer feed.Close()
		dir.SetReady()
		for n := range agents {
			session, err := feed.SubscribeAs(t.Context(), "node"+strconv.Itoa(n), func() {})
			if err != nil {
				t.Fatal(err)
			}
			defer session.Close()
			if err := session.Send(view.Ask{Subject: view.ZonesSubject(), Secret: strconv.Itoa(n)}); err != nil {
				t.Fatal(err)
			}
		}
		roundTrip.Store(int64(100 * time.Millisecond))
		servertest.Background(t, func(ctx context.Context) { s.WatchACLs(ctx, feed.Reauthorize, func(context.Context) {}) })
		time.Sleep(2 * ttl)
		if got := len(feed.SubscriberTokens()); got != agents {
			t.Fatalf("%d agents are subscribed before the deletions, want %d", got, agents)
		}
		valid.Add(-deleted)
		time.Sleep(ttl + 5*time.Second)
		if got := len(feed.SubscriberTokens()); got != agents-deleted {
			t.Errorf("%d agents are subscribed after the deletions, want %d", got, agents-deleted)
		}
	})
}
