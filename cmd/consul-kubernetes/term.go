package main

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"go.uber.org/zap"
	"k8s.io/client-go/rest"

	"consul.internal/internal/reconcile"
)

// compareEvery is the maximum interval between reconciliations. It bounds how long the catalog stays wrong after it is wiped or
// restored.
const compareEvery = 10 * time.Second

// term syncs the catalog for one period in which this replica holds the Lease. Each term lists the Kubernetes objects afresh, so it
// never overwrites another replica's writes with stale data.
type term struct {
	*reconcile.Loop[string, instance]
	target   *target
	services *watcher[service]
	slices   *watcher[endpointSlice]
	nodes    *watcher[node]
	stop     context.CancelFunc
	wg       sync.WaitGroup
}

func newTerm(kube *rest.RESTClient, to *target, log *zap.Logger) *term {
	t := &term{
		target:   to,
		services: newWatcher[service](kube, "/api/v1/services", log),
		slices:   newWatcher[endpointSlice](kube, "/apis/discovery.k8s.io/v1/endpointslices", log),
		nodes:    newWatcher[node](kube, "/api/v1/nodes", log),
	}
	t.Loop = reconcile.New(
		reconcile.Config{Source: "Kubernetes cluster " + to.node, Every: compareEvery, Gap: 100 * time.Millisecond, Timeout: 2 * time.Minute},
		reconcile.Deps[string, instance]{
			List: t.list, Target: to, Equal: instance.equal, Logger: log,
			Object: func(_ string, i instance) string { return serviceObject(i.origin()) },
		})
	return t
}

// Open starts the watchers and the reconciliation loop, which run until Close.
func (t *term) Open(ctx context.Context) error {
	ctx, t.stop = context.WithCancel(context.WithoutCancel(ctx))
	t.wg.Go(func() { t.services.run(ctx, t.Trigger) })
	t.wg.Go(func() { t.slices.run(ctx, t.Trigger) })
	t.wg.Go(func() { t.nodes.run(ctx, t.Trigger) })
	t.wg.Go(func() { t.target.audit(ctx) })
	return t.Loop.Open(ctx)
}

// Close ends the term. The instances stay in the catalog.
func (t *term) Close() error {
	defer t.wg.Wait()
	defer t.stop()
	return t.Loop.Close()
}

// hasLoggedOutage reports whether t has already logged an API server outage. It must be called after Close.
func (t *term) hasLoggedOutage() bool {
	return t.Status().Error != "" && cmp.Or(t.services.err, t.slices.err, t.nodes.err) != nil
}

// list returns the instances that should be registered. If the watch for one kind of object fails, list uses that watch's last
// known objects, so that changes to the other kinds still apply.
func (t *term) list(ctx context.Context) (reconcile.List[string, instance], error) {
	services, servicesErr := t.services.current(ctx)
	slices, slicesErr := t.slices.current(ctx)
	nodes, nodesErr := t.nodes.current(ctx)
	c, outdated := cluster{services, slices, nodes}, cmp.Or(servicesErr, slicesErr, nodesErr)
	if services == nil && slices == nil {
		return reconcile.List[string, instance]{}, outdated
	}
	list := reconcile.List[string, instance]{Wanted: map[string]instance{}}
	if services != nil && slices != nil {
		var err error
		if list, err = t.target.translate(c); err != nil {
			return list, err
		}
	}
	if services == nil || slices == nil || nodes == nil {
		registered, err := t.target.Owned(ctx)
		if err != nil {
			return list, errors.Join(outdated, err)
		}
		c.complete(list.Wanted, registered)
	}
	list.Outdated = outdated
	return list, nil
}
