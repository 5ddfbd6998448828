package view

import (
	"cmp"
	"context"
	"errors"

	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/steer"
)

// maxFailovers is the number of a resolver's failover targets that count.
const maxFailovers = 32

// Target returns what the outcome of a lookup means for steering; the caller adds the names and the instances. A
// datacenter that does not exist and a name that the token may not read are known to have no instances.
func (st State) Target(err error) steer.Target {
	t := steer.Target{Age: st.Age, Lost: st.Lost, LastCurrent: st.LastCurrent}
	switch {
	case errors.Is(err, fault.NotFound), errors.Is(err, fault.Denied):
	case err != nil:
		t.State, t.Err = steer.Unknown, err
	case st.Stale:
		t.State = steer.Stale
	}
	return t
}

// ErrJoining is the error for a datacenter that may exist, while the servers have not joined the WAN pool yet.
var ErrJoining = fault.Newf(fault.Unavailable,
	"the servers have not reached an address of retry_join_wan yet, and do not know the other datacenters")

// Unlisted is a steer.Lookup that returns one unknown target for all datacenters that ErrJoining hides.
func Unlisted(context.Context) steer.Target {
	return steer.Target{Datacenter: "(others)", State: steer.Unknown, Err: ErrJoining}
}

// FailoverOf returns the failover targets of home, which is the service that has these rules, with every field filled in.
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

// Defining returns the rules that define a subset of a failover target: r, which are the target's, or else those of
// the same service at home. Datacenters without a common primary do not share their resolvers.
func (r *Rules) Defining(subset string, home *Rules) *Rules {
	if r.Defines(subset) {
		return r
	}
	return cmp.Or(home, r)
}

// Defines reports whether r, which may be nil, has a subset.
func (r *Rules) Defines(subset string) (ok bool) {
	if r != nil {
		_, ok = r.Subsets[subset]
	}
	return ok
}

// Redirect returns where a redirect or a failover leads. What it does not name stays as it is in from, except that
// another service begins with its own default subset.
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
