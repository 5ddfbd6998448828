package situation

import (
	"cmp"
	"context"
	"slices"

	"consul.internal/model/catalog"
	"consul.internal/model/catalog/summary"
	"consul.internal/model/condition"
	"consul.internal/rpc"
)

const (
	maxCauses = 200 // that are read and grouped
	maxLines  = 8   // services of one finding that get a line each
	maxGroups = 20  // that become findings
)

func (r *reportBuilder) summarize(ctx context.Context, q summary.Query) (summary.Result, error) {
	out, err := rpc.Call(ctx, r.Caller, rpc.CatalogSummary, &rpc.SummaryRequest{ReadOptions: r.stale(), Query: q})
	if err != nil {
		return summary.Result{}, err
	}
	return out.Result, nil
}

// readServices counts the services, and adds a finding for each cause of failing checks.
func (r *reportBuilder) readServices(ctx context.Context) {
	if !r.report.Servers.Reached || r.who == nil {
		return
	}
	counts, uncounted := summary.Count(func(q summary.Query) (summary.Result, error) { return r.summarize(ctx, q) })
	causes, err := r.summarize(ctx, summary.Query{List: summary.Causes, Size: maxCauses})
	if err = cmp.Or(uncounted, err); err != nil {
		r.unchecked(TopicChecks, "the services", err)
		return
	}
	r.report.Services, r.report.Nodes = &counts, causes.Nodes
	groups := summary.Groups(causes.Causes)
	shown, down := groups[:min(len(groups), maxGroups)], slices.Clone(counts.Down.First)
	for _, g := range shown {
		down = append(down, g.Down.First...)
	}
	if counts.Down.Count > 0 {
		r.readImpacts(ctx, down)
	}
	var covered []Finding // they come after the causes that affect clients
	for _, g := range shown {
		if r.report.Failover(g.Down) != "" {
			covered = append(covered, r.findingOf(g))
		} else {
			r.add(r.findingOf(g))
		}
	}
	for _, f := range covered {
		r.add(f)
	}
	degraded := slices.Clone(counts.Degraded.First)
	for _, g := range shown {
		degraded = append(degraded, g.Degraded.First...)
	}
	r.readThresholds(ctx, degraded)
	if len(groups) > maxGroups || causes.Matches > maxCauses {
		r.add(Finding{problem: condition.MoreChecksFail, Text: "more checks are failing than this report shows or counts"})
	}
}

func (r *reportBuilder) findingOf(g *summary.Group) Finding {
	f := Finding{problem: condition.CheckFails, Since: g.Since.At, Earlier: g.Since.Before}
	f.Text = outputOf(g.Check, g.Text)
	if g.Varies {
		f.Text += " (addresses differ)"
	}
	f.Text += " on " + g.Nodes.Phrase(maxListed)
	affected, down := g.Degraded, g.Down.Count > 0 && r.report.Services.Down.Count > 0 // a sidecar alone degrades its service
	if g.Down.Count > 0 {
		affected = g.Down
	} else if affected.Count == 0 {
		affected = g.Nodes
	}
	f.Subject = affected.Phrase(2)
	if g.Check.IsMaintenance() {
		f.problem, f.Text = condition.NodeInMaintenance, "maintenance: "+f.Text
		if id := g.Check.ServiceID; id != "" {
			f.problem = condition.ServiceInMaintenance.With(id)
		}
		return f
	}
	silent := g.Check.CheckID == catalog.SerfHealth
	// The servers and their service "consul" survive a mass failure, so they do not count.
	manyServices := down && many(r.report.Services.Down.Count, r.report.Services.All-1)
	manyNodes := (down || silent) && many(g.Nodes.Count, r.report.Nodes-r.report.Servers.Voters)
	f.Mass = manyServices || manyNodes
	severity := condition.Degraded
	example := cmp.Or(g.Check.ServiceName, g.Check.Node)
	if down {
		if g.Down.More()+g.Degraded.More() == 0 && g.Down.Count+g.Degraded.Count <= maxLines {
			f.Down, f.Degraded, f.Reason = g.Down.First, g.Degraded.First, f.Text
		}
		if g.Services.Count > 1 {
			example = r.report.Lines(g.Down.First, nil)[0].Service
		}
		severity, f.Text = condition.Down, r.withImpact(g.Down, f.Text)
		if g.Degraded.Count > 0 {
			f.Text += " (also degrades " + g.Degraded.Phrase(2) + ")"
		}
	}
	switch {
	case silent && (down || f.Mass):
		f.problem = condition.ManyAgentsUnreachable
	case silent:
		f.problem = condition.AgentsUnreachable.About(g.Nodes.First...)
		if g.Nodes.More() > 0 || !slices.Equal(g.Degraded.First, []string{catalog.ServiceConsul}) {
			f.problem.Follows = nil // a finding about servers would not mention these nodes and services
		}
	case down && (f.Mass || g.Nodes.Count > 1):
		f.problem = condition.ManyChecksFail
	}
	f.problem = r.besideFailover(f.problem, g.Down.First...).As(severity).With(r.remoteName(), example)
	return f
}

// many reports whether n failures out of a total of all are unlikely to be independent.
func many(n, all int) bool { return n >= 10 || (n >= 2 && 2*n >= all) }
