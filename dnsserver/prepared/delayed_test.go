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

// TestDelayedReplyIsStale checks that the reply of a watch does not pass for current if the view has a later change, or a later
// removal of the service (R3).
func TestDelayedReplyIsStale(t *testing.T) {
	delayReply(t, func(index uint64) prepared.Source {
		return prepared.Source{Current: true, Far: true, Version: index, Index: index}
	})
	delayReply(t, func(index uint64) prepared.Source {
		return prepared.Source{Current: true, Far: true, Version: index, Vanished: index}
	})
}

func delayReply(t *testing.T, viewAt func(index uint64) prepared.Source) {
	synctest.Test(t, func(t *testing.T) {
		var viewed atomic.Uint64
		viewed.Store(1)
		cfg := prepared.DefaultConfig()
		cfg.Source = func(string, string) prepared.Source { return viewAt(viewed.Load()) }
		replies := make(chan uint64, 1)
		c := prepared.New(cfg, func(ctx context.Context, _ authdns.PreparedQuery, _ uint64) (prepared.Answer, error) {
			select {
			case index := <-replies:
				result := authdns.Result{Service: "web", Instances: []*catalog.Instance{{Node: &catalog.Node{}, Service: &catalog.Service{}}}}
				return prepared.Answer{Result: result, Index: index, Applied: query.Position{Index: index}, Lasts: true}, nil
			case <-ctx.Done():
				return prepared.Answer{}, ctx.Err()
			}
		})
		defer c.Close()
		arrives := func(index uint64, wantStale bool) {
			t.Helper()
			replies <- index
			synctest.Wait()
			if res, err := c.Execute(t.Context(), authdns.PreparedQuery{Name: "q"}); err != nil || res.Stale != wantStale {
				t.Errorf("after the reply of index %d, Execute returned Stale = %t and %v, want Stale = %t", index, res.Stale, err, wantStale)
			}
		}
		arrives(1, false)
		viewed.Store(3)
		<-time.After(3 * time.Second)
		arrives(2, true)
		arrives(3, false)
	})
}

// TestReplyIsNotDatedByItsArrival delays a watch's reply and the view by 1.2 s. The view has the next change right behind them.
func TestReplyIsNotDatedByItsArrival(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var viewed atomic.Uint64
		viewed.Store(1)
		cfg := prepared.DefaultConfig()
		cfg.Source = func(string, string) prepared.Source {
			return prepared.Source{Current: true, Far: true, Version: viewed.Load(), Index: viewed.Load(), Age: 1200 * time.Millisecond}
		}
		changed := make(chan struct{})
		c := prepared.New(cfg, func(ctx context.Context, _ authdns.PreparedQuery, after uint64) (prepared.Answer, error) {
			if after == 1 {
				<-changed
			} else if viewed.Load() > 1 {
				<-ctx.Done()
				return prepared.Answer{}, ctx.Err()
			}
			result := authdns.Result{Service: "web", Instances: []*catalog.Instance{{Node: &catalog.Node{}, Service: &catalog.Service{}}}}
			return prepared.Answer{Result: result, Index: after + 1, Applied: query.Position{Index: after + 1}, Lasts: true}, nil
		})
		defer c.Close()
		expect := func(when string, wantStale bool) {
			if res, err := c.Execute(t.Context(), authdns.PreparedQuery{Name: "q"}); err != nil || res.Stale != wantStale {
				t.Errorf("%s, Execute returned Stale = %t and %v", when, res.Stale, err)
			}
		}
		expect("at first", false)
		<-time.After(10 * time.Second)
		viewed.Store(2)
		close(changed)
		synctest.Wait()
		viewed.Store(3)
		expect("1.2 s after the reply was true", false)
		<-time.After(time.Second)
		expect("2.2 s after the reply was true", true)
	})
}

// TestEmptyResultOutlivesSession checks that a late run gets the last empty result while the view opens a new session with the same cluster.
func TestEmptyResultOutlivesSession(t *testing.T) {
	for cluster, wantFailure := range map[string]bool{"first": false, "replaced": true} {
		synctest.Test(t, func(t *testing.T) {
			var source atomic.Pointer[prepared.Source]
			source.Store(&prepared.Source{Current: true, Far: true, Session: 10, Version: 13, Index: 3, Cluster: "first"})
			cfg := prepared.DefaultConfig()
			cfg.Source = func(string, string) prepared.Source { return *source.Load() }
			c := prepared.New(cfg, func(context.Context, authdns.PreparedQuery, uint64) (prepared.Answer, error) {
				<-time.After(700 * time.Millisecond)
				return prepared.Answer{Result: authdns.Result{Service: "web"}, Applied: query.Position{Cluster: "first", Index: 5}}, nil
			})
			defer c.Close()
			ask := authdns.PreparedQuery{Name: "q", Datacenter: "far"}
			if _, err := c.Execute(t.Context(), ask); err == nil {
				t.Fatal("the first lookup is answered before its run has ended")
			}
			<-time.After(time.Minute)
			source.Store(&prepared.Source{Far: true, Session: 20, Version: 23, Index: 3, Cluster: cluster})
			if res, err := c.Execute(t.Context(), ask); (err != nil) != wantFailure || res.Stale == wantFailure {
				t.Errorf("with a view of the cluster %q, Execute returned Stale = %t and the error %v", cluster, res.Stale, err)
			}
		})
	}
}

// TestServiceThatHasComeAndGone checks that a view without the service does not confirm instances from before it vanished (R3).
func TestServiceThatHasComeAndGone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var vanished atomic.Uint64
		cfg := prepared.DefaultConfig()
		cfg.Source = func(string, string) prepared.Source {
			return prepared.Source{Current: true, Far: true, Version: 1, Vanished: vanished.Load()}
		}
		var answered atomic.Bool
		c := prepared.New(cfg, func(ctx context.Context, _ authdns.PreparedQuery, _ uint64) (prepared.Answer, error) {
			if answered.Swap(true) {
				<-ctx.Done()
				return prepared.Answer{}, ctx.Err()
			}
			result := authdns.Result{Service: "web", Instances: []*catalog.Instance{{Node: &catalog.Node{}, Service: &catalog.Service{}}}}
			return prepared.Answer{Result: result, Index: 5, Applied: query.Position{Index: 5}, Lasts: true}, nil
		})
		defer c.Close()
		for _, index := range []uint64{4, 5, 6} {
			vanished.Store(index)
			<-time.After(3 * time.Second)
			if res, err := c.Execute(t.Context(), authdns.PreparedQuery{Name: "q"}); err != nil || res.Stale != (index > 5) {
				t.Errorf("for a service that vanished at index %d, Execute returned Stale = %t and %v", index, res.Stale, err)
			}
		}
	})
}

// TestLateEmptyResult checks what answers a query whose runs all end too late: its last empty result, until its service changes.
func TestLateEmptyResult(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var viewed atomic.Uint64
		var silent atomic.Bool
		viewed.Store(1)
		cfg := prepared.DefaultConfig()
		cfg.Source = func(string, string) prepared.Source {
			return prepared.Source{Current: !silent.Load(), Far: true, Version: viewed.Load()}
		}
		c := prepared.New(cfg, func(context.Context, authdns.PreparedQuery, uint64) (prepared.Answer, error) {
			<-time.After(700 * time.Millisecond)
			return prepared.Answer{Result: authdns.Result{Service: "web"}}, nil
		})
		defer c.Close()
		for _, step := range []struct {
			pause         time.Duration
			change        uint64
			silent        bool // heartbeats of the view are lost
			failed, stale bool
		}{
			{failed: true},
			{pause: time.Second},
			{pause: time.Minute, stale: true},
			{pause: time.Minute, silent: true, stale: true},
			{pause: time.Minute, change: 1, failed: true},
			{pause: time.Minute, change: 1, silent: true, failed: true},
		} {
			<-time.After(step.pause)
			silent.Store(step.silent)
			viewed.Add(step.change)
			if res, err := c.Execute(t.Context(), authdns.PreparedQuery{Name: "q"}); (err != nil) != step.failed || res.Stale != step.stale {
				t.Errorf("%+v: Execute returned Stale = %t and the error %v", step, res.Stale, err)
			}
		}
	})
}
