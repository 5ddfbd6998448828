package datacenters

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/internal/sleep"
	"consul.internal/model/catalog"
	"consul.internal/view"
	"go.uber.org/zap"
)

// pattern is a parsed entry of Config.Prefetch.
type pattern struct {
	name       string // case-folded service name or prefix
	prefix     bool   // whether name is a prefix rather than an exact name
	datacenter string // "" means all remote datacenters
}

// CheckPrefetch returns an error if an entry of Config.Prefetch is not valid.
func CheckPrefetch(text string) error {
	_, err := parsePattern(text)
	return err
}

func parsePattern(text string) (pattern, error) {
	p := pattern{name: catalog.Fold(text)}
	if name, dc, found := strings.Cut(p.name, ".service."); found {
		p.name, p.datacenter = name, dc
	}
	p.name, p.prefix = strings.CutSuffix(p.name, "*")
	if (p.name == "" && !p.prefix) || strings.ContainsAny(p.name+p.datacenter, "* ") || strings.Contains(p.datacenter, ".") {
		return p, fault.Newf(fault.Invalid, "%q is not a valid name to prefetch: write NAME, PREFIX* or NAME.service.DATACENTER", text)
	}
	return p, nil
}

func (p pattern) fits(name string) bool {
	if p.prefix {
		return strings.HasPrefix(name, p.name)
	}
	return name == p.name
}

// prefetchNames subscribes to the names of a datacenter that match Config.Prefetch.
func (w *Views) prefetchNames(ctx context.Context, dc string, m *view.Mirror) {
	var prefixes []pattern
	pf := &prefetcher{mirror: m, pinned: map[string]func(){}}
	for _, p := range w.prefetch {
		if p.datacenter != "" && p.datacenter != dc {
			continue
		}
		if p.prefix {
			prefixes = append(prefixes, p)
			continue
		}
		if err := pf.pin(p.name); err != nil {
			w.deps.Logger.Warn("could not prefetch a service for DNS; it is fetched when it is first asked for",
				zap.String("name", p.name), zap.String("datacenter", dc), zap.Error(err))
		}
	}
	if len(prefixes) > 0 {
		w.wg.Go(func() { w.prefetchPrefixes(ctx, dc, pf, prefixes) })
	}
	if len(prefixes) > 0 || len(pf.pinned) > 0 {
		w.wg.Go(func() { pf.renew(ctx) })
	}
}

// prefetcher keeps the subscriptions to prefetched names of one datacenter.
type prefetcher struct {
	mirror *view.Mirror

	mu     sync.Mutex
	pinned map[string]func() // unpin functions, by service name
}

// pin subscribes to a service. It replaces any earlier pin, because a server may have ended that subscription.
func (pf *prefetcher) pin(name string) error {
	pf.mu.Lock()
	defer pf.mu.Unlock()
	unpin, err := pf.mirror.Pin(name)
	if err != nil {
		return err
	}
	if before := pf.pinned[name]; before != nil {
		before()
	}
	pf.pinned[name] = unpin
	return nil
}

// retain unpins every service that is not in names.
func (pf *prefetcher) retain(names map[string]bool) {
	pf.mu.Lock()
	defer pf.mu.Unlock()
	for name, unpin := range pf.pinned {
		if !names[name] {
			unpin()
			delete(pf.pinned, name)
		}
	}
}

func (pf *prefetcher) names() []string {
	pf.mu.Lock()
	defer pf.mu.Unlock()
	return slices.Collect(maps.Keys(pf.pinned))
}

// renew periodically re-pins all names until ctx is done, in case a subscription was refused
// because the ACL token was not yet valid.
func (pf *prefetcher) renew(ctx context.Context) {
	for {
		select {
		case <-time.After(listPauseMax):
		case <-ctx.Done():
			return
		}
		for _, name := range pf.names() {
			_ = pf.pin(name) // if it fails, the next round tries again
		}
	}
}

// Bounds on the delay between requests for the service list. The delay backs off from the
// minimum to the maximum while a datacenter is unreachable.
const (
	listPauseMin = time.Second
	listPauseMax = 30 * time.Second
)

// prefetchPrefixes watches dc's service list and pins every service that matches a prefix.
func (w *Views) prefetchPrefixes(ctx context.Context, dc string, pf *prefetcher, prefixes []pattern) {
	always := map[string]bool{} // exact names, which stay pinned regardless of the list
	for _, name := range pf.names() {
		always[name] = true
	}
	failures := 0
	var after uint64
	for ; ctx.Err() == nil; sleep.For(ctx, sleep.Doubled(failures+1, listPauseMin, listPauseMax)) {
		names, index, err := w.deps.Services(ctx, dc, w.Token(), after)
		if err != nil {
			after, failures = 0, failures+1
			continue
		}
		after, failures = index, 0
		wanted := maps.Clone(always)
		for _, name := range names {
			name = catalog.Fold(name)
			for _, p := range prefixes {
				if p.fits(name) {
					wanted[name] = true
				}
			}
		}
		pf.retain(wanted)
		for name := range wanted {
			_ = pf.pin(name) // a failure is retried with the next list
		}
	}
}
