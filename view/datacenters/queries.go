package datacenters

import (
	"context"
	"iter"
	"slices"
	"strings"

	"consul.internal/model/arrival"
	"consul.internal/model/catalog"
	"consul.internal/model/query"
	"consul.internal/model/roster"
	"consul.internal/steer"
	"consul.internal/view"
	"consul.internal/view/resolve"
)

// Queries returns the prepared queries of a datacenter, or nil if this agent cannot execute them.
func (w *Views) Queries(ctx context.Context, dc string) (*query.List, view.State) {
	if w.own(dc) {
		return w.deps.Own.Queries(ctx)
	}
	r, err := w.remote(ctx, dc)
	if err != nil {
		return nil, view.State{}
	}
	return r.mirror.Queries(ctx)
}

// Query returns the execution of a query that is stored in dc. An empty dc means the local datacenter.
func (w *Views) Query(ctx context.Context, q *query.Service, dc string, datacenters roster.Source) *resolve.Query {
	out := &resolve.Query{Service: q, Datacenter: dc, Spelled: dc != "", Source: w.Service, Datacenters: datacenters}
	if w.own(dc) {
		out.Datacenter = w.cfg.Datacenter
	}
	if q.Connect {
		out.Source = w.Endpoints
	}
	out.Lost = func(dc string) bool {
		st, _ := w.State(ctx, dc) // st.Lost is valid even after an error
		return st.Lost
	}
	return out
}

// Refuses reports whether the servers have lately refused the names of a remote datacenter because of a token.
func (w *Views) Refuses(dc string) bool {
	r := (*w.mirrors.Load())[catalog.Fold(dc)]
	return r != nil && r.mirror.Status().Refused != nil
}

// loadQueryTargets executes the known queries with a failover that may select the instances of a drain. It reports whether the agent now
// has the targets that take over.
func (w *Views) loadQueryTargets(ctx context.Context, c *arrival.Change, held copies, datacenters roster.Source) bool {
	drained := map[view.Kind][]string{}
	for subject, s := range held {
		if s != nil && !c.IsMaintenance() && slices.ContainsFunc(s.Instances, c.Selects) {
			drained[subject.Kind] = append(drained[subject.Kind], subject.Name)
		}
	}
	complete := true
	for _, dc := range append(w.Mirrored(), "") {
		list, _ := w.Queries(view.NoWait(), dc)
		if list == nil || len(drained) == 0 {
			continue
		}
		for _, listed := range list.Queries {
			kind := view.KindService
			if listed.Service.Connect {
				kind = view.KindEndpoints
			}
			for q := range renderings(ctx, &listed, drained[kind], datacenters) {
				execution := w.Query(ctx, &q, dc, datacenters)
				execution.Source = w.sourceWithoutEviction(kind)
				if mayReach(execution, c.Datacenter) {
					complete = hasTargets(execution.Execute(ctx).Choice) && complete
				}
			}
		}
	}
	return complete && ctx.Err() == nil
}

// renderings yields the forms of a query with a failover that select one of some services. The variables of a template can stand for any
// service and any target. In tags and metadata they match nothing, so all targets are read.
func renderings(ctx context.Context, listed *query.Listed, services []string, datacenters roster.Source) iter.Seq[query.Service] {
	return func(yield func(query.Service) bool) {
		q := listed.Service
		if !q.Failover.Enabled() {
			return
		}
		varies := func(text string) bool { return listed.Template.Type != "" && strings.Contains(text, "${") }
		failovers := []query.Failover{q.Failover}
		if slices.ContainsFunc(q.Failover.Datacenters, varies) ||
			slices.ContainsFunc(q.Failover.Targets, func(t query.Target) bool { return varies(t.Datacenter) }) {
			for _, dc := range datacenters(ctx).All() {
				failovers = append(failovers, query.Failover{Datacenters: []string{dc}})
			}
		}
		for _, q.Service = range services {
			for _, q.Failover = range failovers {
				if (varies(listed.Service.Service) || catalog.EqualFold(q.Service, listed.Service.Service)) && !yield(q) {
					return
				}
			}
		}
	}
}

// mayReach reports whether q may select instances of a datacenter.
func mayReach(q *resolve.Query, dc string) bool {
	f := &q.Failover
	return f.NearestN > 0 || catalog.EqualFold(q.Datacenter, dc) || len(f.Plan(q.Datacenter, []string{dc}, q.Lost)) > 0
}

// hasTargets is like isSettled for a query. Nobody may ever ask for it, so a target that is lost or refused holds nothing back.
func hasTargets(choice steer.Choice) bool {
	return choice.HasHealthy() || !slices.ContainsFunc(choice.Targets, func(t steer.Target) bool {
		return t.State != steer.Current && !t.Lost && !view.Refused(t.Err)
	})
}
