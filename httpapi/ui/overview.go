package ui

import (
	"context"
	"slices"
	"strings"

	"consul.internal/acl"
	"consul.internal/model/catalog"
	"consul.internal/model/catalog/summary"
	"consul.internal/rpc"
)

const (
	// causesPerPage is how many failure causes the overview fetches per page, before grouping them.
	causesPerPage = 40
	// sitesOnOverview is the maximum number of datacenters in the overview's table.
	sitesOnOverview = 6
	// drainsOnOverview is the maximum number of drains that the overview lists.
	drainsOnOverview = 8
)

type overviewData struct {
	*summaryData
	Headline   finding
	Also       []finding
	Tiles      []tile
	Groups     []*causeGroup
	Shown      []*site
	Farther    int  // number of datacenters that are not shown
	Partial    bool // the token cannot read some nodes or services
	Drains     []*catalog.Drain
	MoreDrains int
}

// overview loads the status strip, the causes of failures, the drains and the datacenters.
func overview(c *call, pg *page) error {
	pg.Title, pg.interval, pg.headline = "Overview", datacentersInterval, true
	causes, err := summaryPage(c, pg, summary.Causes, causesPerPage)
	if err != nil {
		return err
	}
	f := readFederation(c)
	d := &overviewData{summaryData: causes, Groups: groupCauses(causes.Causes), Shown: f.worst(c.limit(sitesOnOverview))}
	pg.Data, d.Farther = d, len(f.Sites)-len(d.Shown)
	who, err := c.Principal(c.r)
	d.Partial = err != nil || !who.Authorizer.Under(acl.Node, "", acl.Read) || !who.Authorizer.Under(acl.Service, "", acl.Read)
	if pg.Leaderless && f.Hub.Name == c.dc {
		f.Hub.badge = badge{broken, noQuorum}
	}
	f.inspect(c, pg, d.Shown)

	ctx, cancel := context.WithTimeout(c.r.Context(), asideTimeout)
	defer cancel()
	now := situation{call: c, federation: f, overviewData: d}
	now.readVoters(c.with(ctx))
	if c.allowed(acl.Operator, "", acl.Read) {
		// No watch is needed for drains, because the page is polled anyway.
		if out, err := rpc.Call(ctx, c.Caller, rpc.DrainList, &rpc.DrainListRequest{ReadOptions: c.options()}); err == nil {
			now.drains, now.knowsDrains = out.Drains, true
		}
	}
	now.faults = componentFaults(c.with(ctx))
	d.Drains = now.drains[:min(len(now.drains), c.limit(drainsOnOverview))]
	d.MoreDrains = len(now.drains) - len(d.Drains)
	findings := now.findings()
	d.Headline, d.Also, d.Tiles = findings[0], findings[1:], now.tiles()
	return nil
}

// causeGroup combines failure causes that have the same error message.
type causeGroup struct {
	summary.Cause
	State, Text string
	Services    summary.Names // services with a failing service-level check
}

// groupCauses merges the causes whose checks have the same status and output. It returns the most severe first.
func groupCauses(causes []*summary.Cause) (groups []*causeGroup) {
	for _, cause := range causes {
		check := cause.Check
		g := &causeGroup{Cause: *cause, State: string(summary.OfCheck(check)), Text: strings.TrimSpace(check.Output)}
		if g.Text == "" {
			g.Text = strings.TrimSpace(check.Notes)
		}
		if check.ServiceID != "" {
			g.Services = few([]string{check.ServiceName})
		}
		i := slices.IndexFunc(groups, func(o *causeGroup) bool {
			return g.Text != "" && o.Text == g.Text && o.State == g.State &&
				(o.Services.Count > 0 && g.Services.Count > 0 || o.Check.CheckID == check.CheckID)
		})
		if i < 0 {
			groups = append(groups, g)
			continue
		}
		o := groups[i]
		o.Services, o.Nodes = union(o.Services, g.Services), union(o.Nodes, g.Nodes)
		o.Down, o.Degraded = union(o.Down, g.Down), union(o.Degraded, g.Degraded)
		if g.Since.At.Before(o.Since.At) {
			o.Since = g.Since
		}
	}
	slices.SortStableFunc(groups, func(a, b *causeGroup) int { return a.Compare(&b.Cause) })
	return groups
}

// union merges two truncated lists of names. The omitted names of a and b may overlap, so the resulting Count is a lower bound.
func union(a, b summary.Names) summary.Names {
	all := slices.Concat(a.First, b.First)
	slices.Sort(all)
	all = slices.Compact(all)
	return summary.Names{First: all, Count: max(len(all), a.Count, b.Count)}
}

// Few truncates a list of names to fit on one line.
func (*causeGroup) Few(n summary.Names) summary.Names {
	return summary.Names{First: few(n.First).First, Count: n.Count}
}
