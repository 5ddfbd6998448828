package ui

import (
	"maps"
	"slices"

	"consul.internal/acl"
	"consul.internal/mesh/proxy"
	"consul.internal/model/catalog/summary"
	"consul.internal/model/intention"
	"golang.org/x/sync/errgroup"
)

// connection is a pair of services linked by a configured upstream or by observed traffic.
type connection struct {
	summary.Link
	Upstream bool
	Decision *intention.Decision // nil if the token may not check this intention
	Traffic  []proxy.PairStatus  // as seen by this agent, one entry for each side of the connection
}

type meshData struct {
	filters
	pager
	Rows    []*connection
	Counted string // the node whose traffic is shown, or ""
	Omitted int
}

// mesh loads the service-to-service connections from the catalog's upstreams and from the
// traffic seen by this agent.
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
	// Require the same permissions as /v1/internal/connect/proxy.
	if own := c.Settings(); c.Proxy != nil && c.dc == own.Datacenter && c.allowed(acl.Agent, own.NodeName, acl.Read) {
		d.Counted = own.NodeName
		for _, t := range c.Proxy.Status(c.r.Context()).Traffic {
			l := summary.Link{Source: t.Source, Destination: t.Destination}
			if !matches(d.Search, l.Source, l.Destination) ||
				!c.allowed(acl.Service, l.Source, acl.Read) && !c.allowed(acl.Service, l.Destination, acl.Read) {
				continue
			}
			if all[l] == nil {
				all[l] = &connection{Link: l}
			}
			all[l].Traffic = append(all[l].Traffic, t)
		}
	}
	d.Rows, d.pager = paginate(c,
		slices.SortedFunc(maps.Values(all), func(a, b *connection) int { return a.Compare(b.Link) }), 2*instancesPerPage)
	var g errgroup.Group
	g.SetLimit(parallel)
	for _, row := range d.Rows {
		g.Go(func() error {
			row.Decision, _ = decideConnection(c, row.Source, row.Destination) // on error the row shows "unknown"
			return nil
		})
	}
	return g.Wait()
}
