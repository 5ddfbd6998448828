package prepared_test

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/dnsserver/authdns"
	"consul.internal/dnsserver/prepared"
	"consul.internal/model/catalog"
	"consul.internal/model/query"
)

// followedQuery is a cached query at the end of a path of 700 ms. Nothing wakes its watch.
type followedQuery struct {
	*testing.T
	cache   *prepared.Cache
	viewed  atomic.Uint64 // index of the service's last change
	runs    atomic.Int64
	failing atomic.Bool
}

func withFollowedQuery(t *testing.T, test func(*followedQuery)) {
	synctest.Test(t, func(t *testing.T) {
		q := &followedQuery{T: t}
		q.viewed.Store(1)
		cfg := prepared.DefaultConfig()
		cfg.Source = func(string, string) prepared.Source {
			return prepared.Source{Current: true, Far: true, Version: q.viewed.Load(), Index: q.viewed.Load()}
		}
		q.cache = prepared.New(cfg, func(ctx context.Context, _ authdns.PreparedQuery, after uint64) (prepared.Answer, error) {
			if after > 0 {
				<-ctx.Done()
				return prepared.Answer{}, ctx.Err()
			}
			q.runs.Add(1)
			applied := query.Position{Index: q.viewed.Load()}
			<-time.After(700 * time.Millisecond)
			if q.failing.Load() {
				return prepared.Answer{}, context.DeadlineExceeded
			}
			result := authdns.Result{Service: "web", Instances: []*catalog.Instance{{Node: &catalog.Node{}, Service: &catalog.Service{}}}}
			return prepared.Answer{Result: result, Index: 1, Applied: applied, Lasts: true}, nil
		})
		defer q.cache.Close()
		if _, err := q.cache.Execute(t.Context(), authdns.PreparedQuery{Datacenter: "far", Name: "q"}); err == nil {
			t.Fatal("the first lookup is answered before its run has ended")
		}
		<-time.After(10 * time.Second)
		test(q)
	})
}

func (q *followedQuery) expect(when string, stale bool, runs int64) {
	q.Helper()
	if got := q.runs.Load(); got != runs {
		q.Errorf("%s, the query has run %d times, want %d", when, got, runs)
	}
	if res, err := q.cache.Execute(q.Context(), authdns.PreparedQuery{Datacenter: "far", Name: "q"}); err != nil || res.Stale != stale {
		q.Errorf("%s, Execute returned Stale = %t and %v, want Stale = %t", when, res.Stale, err, stale)
	}
}

// TestFarResultFollowsTheView checks that a name that is seldom asked does not turn stale with each change of its service (R3).
func TestFarResultFollowsTheView(t *testing.T) {
	withFollowedQuery(t, func(q *followedQuery) {
		<-time.After(time.Minute)
		q.expect("without a change", false, 1)
		q.viewed.Add(1)
		q.expect("at a change", false, 1)
		<-time.After(10 * time.Second)
		q.expect("after the change", false, 2)
	})
}

func TestFarResultIsRepairedWithinLimits(t *testing.T) {
	withFollowedQuery(t, func(q *followedQuery) {
		q.failing.Store(true)
		q.viewed.Add(1)
		<-time.After(time.Minute)
		q.expect("while all runs fail", true, 1+3)
	})
	withFollowedQuery(t, func(q *followedQuery) {
		<-time.After(prepared.DefaultConfig().Idle)
		q.viewed.Add(1)
		<-time.After(time.Minute)
		q.expect("when nobody has asked for long", true, 1)
	})
}
