package ui

import (
	"cmp"
	"slices"
	"time"

	"consul.internal/acl"
	"consul.internal/httpapi/edge"
	"consul.internal/httpapi/situation"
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
	*summaryData // nil if no server answers
	Headline     finding
	Also         []finding
	Lines        []situation.Line // for the first services that are down
	DownTitle    string           // of the finding whose text Lines replace
	Tiles        []tile
	Groups       []*summary.Group
	Shown        []*site
	Farther      int  // number of datacenters that are not shown
	Partial      bool // the token cannot read some nodes or services
	NeedsLogin   bool // the visitor is not logged in, and sees no node
	Drains       []*catalog.Drain
	MoreDrains   int

	report *situation.Report
}

// FailedOver reports whether the clients of all given services get healthy instances from elsewhere.
func (d *overviewData) FailedOver(services summary.Names) bool {
	return d.report.Failover(services) != ""
}

// HeadingNames reports whether the only service that g takes down is the one that its heading names.
func (*overviewData) HeadingNames(g *summary.Group) bool {
	return g.Services.Count == 1 && g.Down.Count == 1 && slices.Equal(g.Down.First, g.Services.First)
}

// overview loads the status strip, the causes of failures, the drains and the datacenters.
func overview(c *call, pg *page) error {
	pg.Title, pg.interval, pg.headline = "Overview", datacentersInterval, true
	began := time.Now()
	report := c.Situation.Read(c.r, situation.Question{Datacenter: c.dc})
	pg.waited += time.Since(began)
	if !report.Servers.Reached {
		found := c.reported(report)
		pg.Data, pg.serverless = &overviewData{Headline: found[0], Also: found[1:]}, true
		return nil
	}
	causes, err := summaryPage(c, pg, summary.Causes, causesPerPage)
	if err != nil {
		return err
	}
	f := readFederation(c)
	d := &overviewData{summaryData: causes, Groups: summary.Groups(causes.Causes), Shown: f.worst(c.limit(sitesOnOverview))}
	pg.Data, d.report, d.Farther = d, report, len(f.Sites)-len(d.Shown)
	who, err := c.Principal(c.r)
	d.Partial = err != nil || !who.Authorizer.Under(acl.Node, "", acl.Read) || !who.Authorizer.Under(acl.Service, "", acl.Read)
	d.NeedsLogin = d.Partial && causes.Nodes == 0 && edge.OwnToken(c.r) == ""
	if (pg.Leaderless || (!report.Servers.Leader && report.Servers.Voters > 0)) && f.Hub.Name == c.dc {
		f.Hub.badge = badge{broken, noQuorum}
	}
	f.inspect(c, pg, d.Shown)
	if n := f.Hub.Services; n != nil {
		n.FailedOver = d.FailedOver(n.Down)
	}

	ctx, cancel := rpc.WithTimeout(c.r.Context(), asideTimeout)
	defer cancel()
	now := scene{call: c, federation: f, overviewData: d}
	f.Hub.Servers = cmp.Or(f.Hub.Servers, report.Servers.Voters)
	if c.allowed(acl.Operator, "", acl.Read) {
		// No watch is needed for drains, because the page is polled anyway.
		if out, err := rpc.Call(ctx, c.Caller, rpc.DrainList, &rpc.DrainListRequest{ReadOptions: c.options()}); err == nil {
			now.drains, now.knowsDrains = out.Drains, true
		}
	}
	d.Drains = now.drains[:min(len(now.drains), c.limit(drainsOnOverview))]
	d.MoreDrains = len(now.drains) - len(d.Drains)
	if n := report.Services; n != nil {
		d.Lines = report.Lines(n.Down.First, nil)
		d.Lines = d.Lines[:min(len(d.Lines), c.limit(len(d.Lines)))]
	}
	findings := now.findings()
	d.Headline, d.Also, d.Tiles = findings[0], findings[1:], now.tiles()
	d.Shown = slices.DeleteFunc(slices.Clone(d.Shown), func(s *site) bool { return s.Here }) // the rest of the page is about this one
	return nil
}
