package resolve

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/internal/notify"
	"consul.internal/model/catalog"
	"consul.internal/model/changefeed"
	"consul.internal/view"
)

const (
	// preloadAgain is the time after which a service is reloaded even if its rules are unchanged, because its targets' rules may
	// have changed.
	preloadAgain = time.Minute
	// maxPreloads limits the services that wait to be loaded, and those that a Preloader remembers.
	maxPreloads = 4096
	// preloaders is the number of services that are loaded at once, so that a slow datacenter does not hold up the others.
	preloaders = 4
	// preloadTries is the maximum number of attempts to load a service. A lookup times out quickly, but the view caches a late
	// answer for the next attempt.
	preloadTries = 3
)

// Views looks up mesh endpoints and documents in any datacenter.
type Views interface {
	Endpoints(ctx context.Context, datacenter, service string) (*view.Service, view.State, error)
	Document(ctx context.Context, datacenter string, s view.Subject) (*changefeed.Document, view.State, error)
}

// Preloader prefetches the data that the mesh proxy needs for a virtual address, as soon as DNS answers with that address. The data
// are thus cached even if the servers become unreachable before the first connection.
type Preloader struct {
	views Views
	name  Name
	wake  chan struct{} // wakes the workers; buffers one signal per worker

	mu      sync.Mutex
	waiting map[catalog.Target]bool
	loaded  map[catalog.Target]preload
}

// preload says when, and with which rules, a service was last loaded.
type preload struct {
	rules *view.Rules
	at    time.Time
}

// NewPreloader returns a Preloader. agent is the template for lookups, and supplies Client and Datacenters.
func NewPreloader(views Views, agent Name) *Preloader {
	return &Preloader{
		views: views, name: agent, wake: make(chan struct{}, preloaders),
		waiting: map[catalog.Target]bool{}, loaded: map[catalog.Target]preload{},
	}
}

// Want queues the service with the given endpoints for preloading. It does not block.
func (p *Preloader) Want(datacenter string, endpoints *view.Service) {
	to, now := catalog.Target{Service: catalog.Fold(endpoints.Name)}, time.Now()
	if !catalog.EqualFold(datacenter, p.name.Client.Datacenter) {
		to.Datacenter = catalog.Fold(datacenter)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if last := p.loaded[to]; (last.rules == endpoints.Rules && now.Sub(last.at) < preloadAgain) || len(p.waiting) >= maxPreloads {
		return
	}
	if len(p.loaded) >= maxPreloads {
		clear(p.loaded)
	}
	p.loaded[to], p.waiting[to] = preload{endpoints.Rules, now}, true
	notify.Signal(p.wake)
}

// Run loads the wanted services until ctx is done.
func (p *Preloader) Run(ctx context.Context) {
	var wg sync.WaitGroup
	defer wg.Wait()
	for range preloaders {
		wg.Go(func() {
			for ctx.Err() == nil {
				if to, ok := p.next(); ok {
					for try := 0; try < preloadTries && !p.load(ctx, to); try++ {
					}
					continue
				}
				select {
				case <-p.wake:
				case <-ctx.Done():
				}
			}
		})
	}
}

func (p *Preloader) next() (catalog.Target, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for to := range p.waiting {
		delete(p.waiting, to)
		return to, true
	}
	return catalog.Target{}, false
}

// load prefetches the owner record of a service's virtual address and all the service's targets. It also fetches the targets'
// intentions, which "consul explain" needs. It returns false if an answer is still missing.
func (p *Preloader) load(ctx context.Context, to catalog.Target) bool {
	var late atomic.Bool
	note := func(err error) {
		if err != nil && !errors.Is(err, fault.NotFound) && !errors.Is(err, fault.Denied) {
			late.Store(true)
		}
	}
	n := p.name
	n.Service, n.Datacenter, n.Now = to.Service, to.Datacenter, time.Now()
	n.Source = func(ctx context.Context, datacenter, service string) (*view.Service, view.State, error) {
		svc, st, err := p.views.Endpoints(ctx, datacenter, service)
		note(err)
		return svc, st, err
	}
	if svc, _, _ := n.Source(ctx, to.Datacenter, to.Service); svc.Mesh() != nil {
		_, _, err := p.views.Document(ctx, to.Datacenter, view.Subject{Kind: view.KindOwner, Name: svc.Mesh().Virtual})
		note(err)
	}
	for _, t := range n.Route(ctx, ctx).Exhaust(ctx).Used {
		_, _, _ = p.views.Document(ctx, "", view.PolicySubject(t.Service)) // ignore errors: only "consul explain" needs this
	}
	return !late.Load()
}
