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

// farQuery is a remote query whose runs all end after their DNS query.
type farQuery struct {
	*prepared.Cache
	t             *testing.T
	index, viewed atomic.Uint64 // of the service's last change, at the servers and in the view
	session       atomic.Uint64 // of the view
	filled        atomic.Bool
	blocked       atomic.Int64
	changed       chan struct{} // ends a blocking query
}

// newFarQuery returns a query whose first empty result has arrived.
func newFarQuery(t *testing.T) *farQuery {
	q := &farQuery{t: t, changed: make(chan struct{}, 1)}
	q.index.Store(1)
	q.viewed.Store(1)
	cfg := prepared.DefaultConfig()
	cfg.Source = func(string, string) prepared.Source {
		session, index := q.session.Load(), q.viewed.Load()
		return prepared.Source{Current: true, Far: true, Session: session, Version: session + index, Index: index}
	}
	q.Cache = prepared.New(cfg, q.fetch)
	t.Cleanup(func() { _ = q.Close() }) // never fails
	q.expect("at first", time.Second, "error")
	return q
}

func (q *farQuery) fetch(ctx context.Context, _ authdns.PreparedQuery, after uint64) (prepared.Answer, error) {
	changed, wait := q.changed, 30*time.Second
	if after == 0 {
		changed, wait = nil, 700*time.Millisecond
	} else {
		q.blocked.Add(1)
		defer q.blocked.Add(-1)
	}
	select {
	case <-changed:
	case <-time.After(wait):
	case <-ctx.Done():
		return prepared.Answer{}, ctx.Err()
	}
	index := q.index.Load()
	a := prepared.Answer{Result: authdns.Result{Service: "web"}, Index: index, Applied: query.Position{Cluster: "c", Index: index}, Lasts: true}
	if q.filled.Load() {
		a.Instances = []*catalog.Instance{{Node: &catalog.Node{}, Service: &catalog.Service{}}}
	}
	return a, nil
}

// change changes the service. The view hears of that after the blocking query.
func (q *farQuery) change(filled bool) {
	q.filled.Store(filled)
	q.index.Add(1)
	q.changed <- struct{}{}
	synctest.Wait()
	q.viewed.Add(1)
}

// expect executes the query after a pause.
func (q *farQuery) expect(when string, pause time.Duration, want string) {
	q.t.Helper()
	<-time.After(pause)
	got := "empty"
	res, err := q.Execute(q.t.Context(), authdns.PreparedQuery{Datacenter: "far", Name: "q"})
	switch {
	case err != nil:
		got = "error"
	case len(res.Instances) > 0:
		got = "filled"
	}
	if res.Stale {
		got += ", stale"
	}
	if got != want {
		q.t.Errorf("%s: Execute returned %q, want %q", when, got, want)
	}
	<-time.After(time.Second) // the run ends
}

func TestDenialIsWatched(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newFarQuery(t)
		q.expect("without a change", 10*time.Second, "empty")
		q.change(false)
		q.expect("after a change that leaves it empty", 10*time.Second, "empty")
		q.change(true)
		q.expect("after its first instance", time.Second, "filled")
		q.change(false)
		q.expect("after its last instance", 10*time.Second, "empty")
		q.index.Add(1)
		q.viewed.Add(1)
		q.expect("while only the view has a change", 3*time.Second, "empty, stale")
		q.session.Add(1)
		q.expect("after the view has changed its server", 3*time.Second, "empty, stale")
	})
}

func TestWatchOfUnusedDenialEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newFarQuery(t)
		if n := q.blocked.Load(); n != 1 {
			t.Errorf("%d blocking queries after a denial, want 1", n)
		}
		<-time.After(prepared.DefaultConfig().Idle + time.Minute)
		if n := q.blocked.Load(); n != 0 {
			t.Errorf("%d blocking queries for an unused name, want 0", n)
		}
		q.expect("without a watch", 0, "empty, stale")
	})
}

func TestWatchAnswersDuringTheWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newFarQuery(t)
		q.change(true)
		<-time.After(10 * time.Second)
		q.viewed.Store(q.index.Add(1))
		time.AfterFunc(300*time.Millisecond, func() { q.changed <- struct{}{} })
		q.expect("while the watch is behind the view", 0, "filled")
	})
}

func TestUnwatchedDenialEndsWithAChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newFarQuery(t)
		<-time.After(prepared.DefaultConfig().Idle + time.Minute)
		q.viewed.Store(q.index.Add(1))
		q.expect("without a watch", 0, "error")
	})
}

func TestWatchOfDenialEndsWithItsToken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newFarQuery(t)
		q.Forget("another token")
		q.change(true)
		q.expect("with another token", 0, "error")
	})
}
