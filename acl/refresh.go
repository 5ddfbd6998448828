package acl

import (
	"context"
	"errors"
	"reflect"
	"time"
)

// A server checks the tokens of all its subscribers in passes. A pass that waited for the primary datacenter would take a round trip for
// each token. So a pass gets the cached results at once, and the Resolver looks the older ones up in the background. If a result
// changes, Changed fires, and the next pass applies it.

const (
	// refreshBatch is the number of queued lookups for each worker. A few tokens thus do not fill a narrow path.
	refreshBatch = 32
	// maxRefreshers limits the lookups in the background. At a round trip of 100 ms, 10,000 tokens take 4 s.
	maxRefreshers = 256
	// With a TTL near zero, minRefresh keeps a pass from repeating the lookup that has caused it, and recheckGrace lets it use the result.
	minRefresh, recheckGrace = 250 * time.Millisecond, 2 * time.Second
)

type recheckKey struct{}

// ErrPending is the result of a request that is marked with Rechecking, if the token has no recent result. The caller changes nothing.
var ErrPending = errors.New("the ACL token is being looked up")

// Rechecking marks the requests of a pass over tokens that are in use. They never wait for the servers. The caller must repeat the pass
// when Changed fires, and after each RecheckInterval.
func Rechecking(ctx context.Context) context.Context {
	return context.WithValue(ctx, recheckKey{}, true)
}

// RecheckInterval returns the interval of the passes. A pass refreshes the results of at least that age, so none outlasts its TTL.
func (r *Resolver) RecheckInterval() time.Duration { return r.cfg.TTL / 2 }

// Changed returns a channel that is closed when a lookup next changes the permissions of a token in use, or finds the servers down.
func (r *Resolver) Changed() <-chan struct{} {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.changed
}

// signalChange fires Changed. The caller holds r.mu.
func (r *Resolver) signalChange() {
	close(r.changed)
	r.changed = make(chan struct{})
}

// sameGrants reports whether two replies of the servers give the same permissions in every datacenter.
func sameGrants(a, b *cachedToken) bool {
	x, y := a.principal.resolved, b.principal.resolved
	return a.group == b.group && x.Accessor == y.Accessor && x.Global == y.Global && reflect.DeepEqual(x.Ends, y.Ends)
}

// recheck answers a request that is marked with Rechecking.
func (r *Resolver) recheck(secret string, now time.Time) (*Principal, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if _, unknown := r.unknown[secret]; unknown {
		return nil, ErrNoToken()
	}
	old := r.tokens.Get(secret)
	younger := func(limit time.Duration) bool { return old != nil && now.Sub(old.at) < limit }
	if !younger(max(r.RecheckInterval(), minRefresh)) {
		r.enqueue(secret, old == nil) // it may have been a local token, which was deleted
	}
	switch {
	case (r.isDown(now) || r.extends(old, now)) && !younger(r.cfg.TTL):
		return current(r.fallback(old), now)
	case younger(r.cfg.TTL + recheckGrace):
		return current(old.principal, now)
	}
	return nil, ErrPending
}

// enqueue schedules a lookup in the background. An urgent one goes before the routine ones. The caller holds r.mu.
func (r *Resolver) enqueue(secret string, urgent bool) {
	if r.closed || r.queued[secret] {
		return
	}
	r.queued[secret], r.queue = true, append(r.queue, secret)
	if last := len(r.queue) - 1; urgent {
		copy(r.queue[1:], r.queue[:last])
		r.queue[0] = secret
	}
	if r.refreshers < maxRefreshers && r.refreshers*refreshBatch < len(r.queued) {
		r.refreshers++
		r.wg.Go(r.refresh)
	}
}

// refresh performs queued lookups until there is none.
func (r *Resolver) refresh() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for len(r.queue) > 0 && !r.closed {
		secret := r.queue[0]
		r.queue = r.queue[1:]
		r.mu.Unlock()
		<-r.ask(secret).done
		r.mu.Lock()
		delete(r.queued, secret)
	}
	r.refreshers--
}
