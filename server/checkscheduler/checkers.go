// Package checkscheduler assigns external checks to the agents that run them (checkers), and records the results.
//
// The scheduler runs on the leader, in memory. A checker keeps no state: it takes a job, runs it once and reports the result. So
// there is nothing to hand over when a checker dies, and only the leader decides when a failure is confirmed.
package checkscheduler

import (
	"context"
	"reflect"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"consul.internal/internal/reconcile"
	"consul.internal/model/extcheck"
	"consul.internal/store"
)

const (
	// listGap is the minimum time between two scans of the catalog, which changes with every check result.
	listGap = 250 * time.Millisecond
	// listEvery is the maximum time between two scans of the catalog.
	listEvery = time.Minute
)

// Scheduler is the leader task that schedules external checks.
type Scheduler struct {
	Store *store.Store
	Log   *zap.Logger

	current atomic.Pointer[Schedule]
}

// Schedule returns the schedule of the current leadership term, or nil if this server is not the leader.
func (d *Scheduler) Schedule() *Schedule { return d.current.Load() }

// Run schedules the checks until ctx is done.
func (d *Scheduler) Run(ctx context.Context) {
	source := newSource(d.Store)
	s := newSchedule(ctx, d.Log)
	loop := reconcile.New(reconcile.Config{Source: "external checks", Every: listEvery, Gap: listGap, Timeout: listEvery},
		reconcile.Deps[extcheck.Key, check]{
			List: func(ctx context.Context) (reconcile.List[extcheck.Key, check], error) {
				return reconcile.List[extcheck.Key, check]{Wanted: source.list(ctx), Problems: s.problems()}, nil
			},
			Target: s, Logger: d.Log,
			Equal:  func(a, b check) bool { return reflect.DeepEqual(a, b) },
			Object: func(key extcheck.Key, _ check) string { return key.String() },
		})
	s.troubled = loop.Trigger
	_ = loop.Open(ctx) // it cannot fail
	d.current.Store(s)
	var wg sync.WaitGroup
	wg.Go(func() { source.watch(ctx, loop.Trigger) })
	wg.Go(func() { (&recorder{d.Store, d.Log}).run(ctx, s) })
	s.run(ctx)
	d.current.Store(nil)
	_ = loop.Close()
	wg.Wait()
}
