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

// TestDelayedReplyIsStale checks that the reply of a watch does not pass for current if the view has a later change (R3).
func TestDelayedReplyIsStale(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var viewed atomic.Uint64
		viewed.Store(1)
		cfg := prepared.DefaultConfig()
		cfg.Source = func(string, string) prepared.Source {
			return prepared.Source{Current: true, Far: true, Version: viewed.Load(), Index: viewed.Load()}
		}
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
			if res, err := c.Execute(t.Context(), authdns.PreparedQuery{Name: "q"}); err != nil || res.Stale != (index > 5) {
				t.Errorf("for a service that vanished at index %d, Execute returned Stale = %t and %v", index, res.Stale, err)
			}
			<-time.After(3 * time.Second)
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
