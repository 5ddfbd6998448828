package ui

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"consul.internal/acl"
	"consul.internal/mesh/proxy"
	"consul.internal/model/catalog"
	"consul.internal/model/catalog/summary"
)

const (
	connectionsPerPage = 30
	// judgeTime bounds the time for checking all connections on the page. judges is how many connections are checked concurrently.
	judgeTime = 2 * time.Second
	judges    = 32
)

// connection is a pair of services linked by a configured upstream or by observed traffic.
type connection struct {
	summary.Link // Datacenter is "" for the page's datacenter
	Upstream     bool
	Traffic      []proxy.PairStatus // as seen by this agent, one entry for each side of the connection

	Reach      statusLabel // whether the destination has instances
	Verdict    statusLabel // overall status: the worst of Reach, intentions and observed traffic
	Deciders   []decider
	Registered bool // the destination service itself has instances, so it has a page to link to

	named string // the datacenter as written in the upstream's definition
}

type meshData struct {
	filters
	pager
	Rows    []*connection
	Graph   *graph
	Health  health // number of connections by overall status
	Counted string // the node whose traffic is shown, or ""
	Omitted int
}

// mesh loads the service-to-service connections from the catalog's upstreams and from the
// traffic seen by this agent. The worst come first.
func mesh(c *call, pg *page) error {
	d := &meshData{filters: filtersOf(c)}
	pg.Title, pg.Data, pg.interval = "Mesh", d, datacentersInterval
	out, err := summarize(c, pg, summary.Query{List: summary.Links, Search: d.Search, Size: summary.MaxSize})
	if err != nil {
		return err
	}
	d.Omitted = out.Matches - len(out.Links)
	all := map[summary.Link]*connection{}
	for _, l := range out.Links {
		row := &connection{Link: l, Upstream: true, named: l.Datacenter}
		if catalog.EqualFold(l.Datacenter, c.dc) {
			row.Datacenter = ""
		}
		all[row.Link] = cmp.Or(all[row.Link], row)
	}
	d.addTraffic(c, all)

	rows := slices.Collect(maps.Values(all))
	judgeAll(c, pg, rows)
	rows = slices.DeleteFunc(rows, func(row *connection) bool {
		if row.Verdict.State != "none" {
			d.Health.Add(catalog.Status(row.Verdict.State))
		}
		return d.State != "" && d.State != row.Verdict.State
	})
	slices.SortFunc(rows, func(a, b *connection) int {
		return cmp.Or(severity(a.Verdict.State)-severity(b.Verdict.State), a.Compare(b.Link))
	})
	d.Rows, d.pager = paginate(c, rows, connectionsPerPage)
	d.Graph = graphOf(d.Rows)
	return nil
}

// addTraffic adds the traffic statistics of this agent's built-in proxy to all. It requires the same permissions as
// /v1/internal/connect/proxy.
func (d *meshData) addTraffic(c *call, all map[summary.Link]*connection) {
	own := c.Settings()
	if c.Proxy == nil || c.dc != own.Datacenter || !c.allowed(acl.Agent, own.NodeName, acl.Read) {
		return
	}
	d.Counted = own.NodeName
	// The proxy's counters do not distinguish datacenters. If two services are linked by upstreams in several datacenters, all
	// their traffic is shown in the row whose datacenter sorts first.
	first := map[summary.Link]*connection{}
	for l, row := range all {
		if l.Datacenter = ""; first[l] == nil || row.Datacenter < first[l].Datacenter {
			first[l] = row
		}
	}
	for _, t := range c.Proxy.Status(c.r.Context()).Traffic {
		l := summary.Link{Source: t.Source, Destination: t.Destination}
		if !matches(d.Search, l.Source, l.Destination) ||
			(!c.allowed(acl.Service, l.Source, acl.Read) && !c.allowed(acl.Service, l.Destination, acl.Read)) {
			continue
		}
		if first[l] == nil {
			all[l] = &connection{Link: l}
			first[l] = all[l]
		}
		first[l].Traffic = append(first[l].Traffic, t)
	}
}
