package view

import (
	"cmp"
	"context"
	"errors"

	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/model/query"
	"consul.internal/steer"
)

// maxFailovers limits a service resolver's failover targets. Further targets are ignored.
const maxFailovers = 32

// Target converts a lookup's State and error to a steer.Target. The caller fills in the names and instances. A nonexistent
// datacenter or an unreadable name counts as having no instances, rather than as unknown.
func (st State) Target(err error) steer.Target {
	t := steer.Target{Age: st.Age, Lost: st.Lost, LastCurrent: st.LastCurrent}
	t.Position = query.Position{Cluster: st.Cluster, Index: st.Index}
	switch {
	case errors.Is(err, fault.NotFound), errors.Is(err, fault.Denied):
	case err != nil:
		t.State, t.Err = steer.Unknown, err
	case st.Stale:
		t.State = steer.Stale
	}
	return t
}

// ErrJoining is returned for an unknown datacenter while the list of datacenters is partial. The datacenter may still exist.
var ErrJoining = fault.Newf(fault.Unavailable,
	"the list of datacenters is not complete yet: no server has answered, or the servers are still looking for the other datacenters (retry_join_wan)")

// Unlisted is a steer.Lookup for a partial list of datacenters. It returns a single placeholder target, in the
// state Unknown, for all datacenters that cannot be listed yet.
func Unlisted(context.Context) steer.Target {
	return steer.Target{Datacenter: "(others)", State: steer.Unknown, Err: ErrJoining}
}

// FailoverOf returns the failover targets of home, the service that r belongs to. Fields that a target omits are filled in from
// home.
func (r *Rules) FailoverOf(home catalog.Target) []catalog.Target {
	if r == nil {
		return nil
	}
	targets, ok := r.Failover[home.Subset]
	if !ok {
		targets = r.Failover["*"]
	}
	out := make([]catalog.Target, min(len(targets), maxFailovers))
	for i := range out {
		out[i] = Redirect(home, targets[i])
	}
	return out
}

// Defining returns the rules that define a failover target's subset. r holds the target's rules, and home holds the same service's
// rules in the original datacenter. Defining falls back to home if r lacks the subset, because datacenters without a common primary
// do not share resolvers.
func (r *Rules) Defining(subset string, home *Rules) *Rules {
	if r.Defines(subset) {
		return r
	}
	return cmp.Or(home, r)
}

// Defines reports whether r defines the named subset. r may be nil.
func (r *Rules) Defines(subset string) (ok bool) {
	if r != nil {
		_, ok = r.Subsets[subset]
	}
	return ok
}

// Redirect returns the destination of a redirect or failover. Fields that the target "to" leaves empty are inherited from "from".
// The subset is inherited only within the same service; a different service uses its own default subset.
func Redirect(from, to catalog.Target) catalog.Target {
	next := catalog.Target{Service: catalog.Fold(cmp.Or(to.Service, from.Service)), Subset: to.Subset, Datacenter: from.Datacenter}
	if to.Datacenter != "" {
		next.Datacenter = catalog.Fold(to.Datacenter)
	}
	if next.Subset == "" && catalog.EqualFold(next.Service, from.Service) {
		next.Subset = from.Subset
	}
	return next
}

// Registered returns what a prepared query selects from. s may be nil.
func (s *Service) Registered(datacenter string) steer.Registered {
	r := steer.Registered{Datacenter: datacenter}
	if s != nil {
		r.Instances = s.Instances
	}
	if s != nil && s.Rules != nil {
		r.Policy, r.Drains = s.Rules.Policy, s.Rules.Drains
	}
	return r
}
