package prepared

import (
	"context"
	"slices"

	"consul.internal/dnsserver/authdns"
	"consul.internal/internal/sleep"
	"consul.internal/model/arrival"
	"consul.internal/model/query"
	"consul.internal/steer"
)

// Refresh executes the queries again whose cached results may lack a change, and reports whether all have it before ctx is done. A
// result that cannot be renewed stays.
func (c *Cache) Refresh(ctx context.Context, change *arrival.Change) bool {
	c.mu.Lock()
	var runs []*run
	for r := range c.running { // its reply may be older than the change
		r.follows = append(r.follows, change)
	}
	for k := range c.entries {
		if c.entry(k).answer.lacks(change) {
			runs = append(runs, c.newRun(authdns.PreparedQuery{Datacenter: k.datacenter, Name: k.name}, c.generation))
		}
	}
	c.mu.Unlock()
	for _, r := range runs {
		c.start(r)
	}
	return sleep.Poll(ctx, func() bool {
		c.mu.Lock()
		defer c.mu.Unlock()
		return !slices.ContainsFunc(runs, func(r *run) bool { return c.entry(r.key) != nil && c.entry(r.key).answer.lacks(change) })
	})
}

// lacks reports whether the answer may be from before a change that concerns it. An answer has no position for a datacenter that a
// failover has passed over, so the content decides there.
func (a *Answer) lacks(change *arrival.Change) bool {
	if !change.Concerns(a.Service, a.held()) {
		return false
	}
	want := query.Position{Cluster: change.Position.Cluster, Index: change.Position.Index}
	if a.Applied.Comparable(want) || a.Remote.Comparable(want) {
		return a.Applied.Before(want) || a.Remote.Before(want)
	}
	return steer.ResultLacks(change, a.Datacenter, a.Instances, a.Candidates)
}

// mayStore reports whether the answer of a run may enter the cache. The caller holds c.mu.
func (c *Cache) mayStore(r *run, a *Answer) bool {
	return r.generation == c.generation && !slices.ContainsFunc(r.follows, a.lacks)
}

// Sync waits until the file has all earlier changes, and reports false if ctx is done first.
func (c *Cache) Sync(ctx context.Context) bool {
	want := c.changes.Load()
	return !c.hasFile.Load() || sleep.Poll(ctx, func() bool { return c.written.Load() >= want })
}
