package prepared

import (
	"context"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap/zaptest"

	"consul.internal/dnsserver/authdns"
	"consul.internal/model/catalog"
	"consul.internal/test/harness"
)

func answerWith(node string, confirmed time.Time) Answer {
	instances := []*catalog.Instance{{Node: &catalog.Node{Name: node}, Service: &catalog.Service{}}}
	return Answer{Index: 1, Lasts: true, Confirmed: confirmed, Result: authdns.Result{Datacenter: "dc1", Instances: instances}}
}

// TestResultFromBeforeSuspend checks that a watched result is fetched again after a suspend, also if the watch reads a reply
// that has waited in its socket.
func TestResultFromBeforeSuspend(t *testing.T) {
	for _, waiting := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			var machine harness.Suspender
			var session atomic.Uint64
			session.Store(1)
			cfg := DefaultConfig()
			cfg.Clock = machine.Clock
			cfg.Source = func(string, string) Source {
				return Source{Current: true, Session: session.Load(), Version: session.Load()}
			}
			reply := make(chan struct{})
			c := New(cfg, func(ctx context.Context, _ authdns.PreparedQuery, after uint64) (Answer, error) {
				node := []string{"old", "new"}[session.Load()-1]
				if after > 0 {
					select {
					case <-reply:
					case <-ctx.Done():
						return Answer{}, ctx.Err()
					}
				}
				return answerWith(node, cfg.Clock.Now()), nil
			})
			defer c.Close()
			want := func(node string) {
				t.Helper()
				if r, err := c.Execute(t.Context(), authdns.PreparedQuery{Name: "q"}); err != nil || r.Instances[0].Node.Name != node {
					t.Errorf("with a waiting reply: %t: the result is not the %s one: %v", waiting, node, err)
				}
				synctest.Wait()
			}
			want("old")
			machine.Suspend(time.Minute)
			session.Store(2)
			if waiting {
				reply <- struct{}{}
				synctest.Wait()
			}
			want("new")
		})
	}
}

// TestResultFromTheFuture checks that a saved result does not hold off a server's last known answer after the clock was set back.
func TestResultFromTheFuture(t *testing.T) {
	path := filepath.Join(t.TempDir(), "queries")
	synctest.Test(t, func(t *testing.T) {
		for _, a := range []Answer{answerWith("saved", time.Now().Add(time.Hour)), answerWith("server's", time.Now().Add(-time.Minute))} {
			a.Stale, a.Lasts = true, false
			c := New(DefaultConfig(), func(context.Context, authdns.PreparedQuery, uint64) (Answer, error) { return a, nil })
			if err := c.Open(t.Context(), path, "", zaptest.NewLogger(t)); err != nil {
				t.Fatal(err)
			}
			r, err := c.Execute(t.Context(), authdns.PreparedQuery{Name: "q", Datacenter: "dc1"})
			if want := a.Instances[0].Node.Name; err != nil || r.Instances[0].Node.Name != want {
				t.Errorf("the result is not the %s one: %v", want, err)
			}
			if err := c.Close(); err != nil {
				t.Fatal(err)
			}
		}
	})
}
