package ui

import (
	"maps"
	"slices"

	"consul.internal/acl"
	"consul.internal/catalog/summary"
	"consul.internal/mesh/intention"
	"consul.internal/mesh/proxy"
	"golang.org/x/sync/errgroup"
)

// connection is a pair of services of which one talks, or is set up to talk, to the other.
type connection struct {
	summary.Link
	Upstream bool
	Decision *intention.Decision // nil if the token may not ask
	Traffic  []proxy.PairStatus  // at this agent, for each side
}

type meshData struct {
	filters
	pager
	Rows    []*connection
	Counted string // the node whose traffic is shown, or ""
	Omitted int
}

// mesh loads who talks to whom: the upstreams in the catalog, and the traffic at this agent.
func mesh(c *call, pg *page) error {
	d := &meshData{filters: filtersOf(c)}
	pg.Title, pg.Data, pg.interval = "Who talks to whom", d, datacentersInterval
	out, err := summarize(c, pg, summary.Query{List: summary.Links, Search: d.Search, Size: summary.MaxSize})
	if err != nil {
		return err
	}
	d.Omitted = out.Matches - len(out.Links)
	all := map[summary.Link]*connection{}
	for _, l := range out.Links {
		all[l] = &connection{Link: l, Upstream: true}
	}
	// The rights are those of /v1/internal/connect/proxy.
	if own := c.Settings(); c.Proxy != nil && c.dc == own.Datacenter && c.allowed(acl.Agent, own.NodeName, acl.Read) {
		d.Counted = own.NodeName
		for _, t := range c.Proxy.Status(c.r.Context()).Traffic {
			l := summary.Link{Source: t.Source, Destination: t.Destination}
			if !matches(d.Search, l.Source, l.Destination) || !c.allowed(acl.Service, l.Source, acl.Read) && !c.allowed(acl.Service, l.Destination, acl.Read) {
				continue
			}
			if all[l] == nil {
				all[l] = &connection{Link: l}
			}
			all[l].Traffic = append(all[l].Traffic, t)
		}
	}
	d.Rows, d.pager = paginate(c, slices.SortedFunc(maps.Values(all), func(a, b *connection) int { return a.Compare(b.Link) }), 2*instancesPerPage)
	var g errgroup.Group
	g.SetLimit(parallel)
	for _, row := range d.Rows {
		g.Go(func() error {
			row.Decision, _ = decideConnection(c, row.Source, row.Destination) // the row says "unknown"
			return nil
		})
	}
	return g.Wait()
}
