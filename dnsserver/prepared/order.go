package prepared

import (
	"slices"
	"time"

	"consul.internal/model/query"
	"consul.internal/steer"
)

// This file keeps a lagging server from replacing a result by an older one.
//
// A result was last changed at its index, so every server that has applied that index has this result or a later one. For example, the
// cache has a result with the index 90. A server that has applied 95 may replace it, and a server that has applied 80 may not.
//
// The instances of a failover come from another log, and have a second position there. Results from different datacenters, and from
// servers before 0.6.0, are ordered by their indexes and ages.

// floor returns the position that a server must have reached to replace the answer.
func (a *Answer) floor() query.Position {
	return query.Position{Cluster: a.Applied.Cluster, Index: a.Index}
}

// predates reports whether this answer comes from a server that has not reached the cached answer. Both indexes
// belong to the queried datacenter, so they are comparable even if the cached answer came from a failover.
func (a *Answer) predates(cached *Answer) bool {
	if a.Applied.Comparable(cached.floor()) {
		return !a.Leads && a.Applied.Before(cached.floor())
	}
	return a.Lagging && a.Cluster == cached.Cluster && a.Index < cached.Index
}

// follows reports whether this answer comes from a lagging server and has a higher raft index than the cached instances. It is false
// for a tombstone, because the index at which a query was deleted is unknown.
func (a *Answer) follows(cached *Answer) bool {
	return a.Lagging && a.Cluster == cached.Cluster && a.Index > cached.Index && len(cached.Instances) > 0
}

// behind reports whether this answer is stale and older than the cached answer, which it then must not replace.
//
// Indexes are compared whenever possible, because a restarted server cannot tell the age of its data. For the same reason, an empty answer
// counts as older only if its index is lower too. A cached answer from a different datacenter wins only until that datacenter is known
// to have changed.
func (a *Answer) behind(cached *Answer) bool {
	const slack = time.Second // reply latency makes the same data appear to differ in age
	if a.predates(cached) {
		return true
	}
	if a.Remote.Comparable(cached.Remote) {
		return a.Stale && a.Remote.Before(cached.Remote)
	}
	if a.follows(cached) {
		return false
	}
	if !a.Stale || (len(a.Instances) == 0 && a.Index >= cached.Index) || !a.Confirmed.Add(slack).Before(cached.Confirmed) {
		return false
	}
	if len(a.Reasons) > 0 && a.Reasons[0].Datacenter == cached.Datacenter && a.Index < cached.Index {
		return true // the query failed over because the lagging server lacks the local instances
	}
	return slices.ContainsFunc(a.Reasons, func(r steer.Reason) bool { return r.Datacenter == cached.Datacenter && !r.Current }) ||
		a.Datacenter == cached.Datacenter
}
