package ui

import (
	"fmt"
	"slices"
	"time"

	"consul.internal/dnsserver/recurse"
	"consul.internal/model/dnszone"
)

// zoneRow is a DNS zone with its servers and their state.
type zoneRow struct {
	dnszone.Description
	Servers      []string // a forwarded zone's servers for the page's datacenter, or a secondary zone's primaries
	ByDatacenter []string // per-datacenter overrides of a forwarded zone's servers
	State, Class string   // status text and CSS class; "" if there is no status
}

// Writable and Forwarded report the zone's type to the templates.
func (z zoneRow) Writable() bool  { return z.Type() == dnszone.Writable }
func (z zoneRow) Forwarded() bool { return z.Type() == dnszone.Forwarded }

// zoneRow returns the row for a zone. A forwarded zone's state is derived from the health of its upstream servers, as seen by this
// agent.
func (c *call) zoneRow(z dnszone.Info, upstreams []recurse.Status) zoneRow {
	row := zoneRow{Description: z.Description()}
	switch z.Settings.Type() {
	case dnszone.Secondary:
		state := z.Copy.State(time.Now())
		row.Servers, row.State, row.Class = z.Settings.Source.Primaries, string(state), classOf(state.Severity())
	case dnszone.Forwarded:
		row.Servers, row.ByDatacenter = z.Settings.Forward.In(c.dc), serversByDatacenter(z.Settings.Forward)
		all := serving(upstreams, row.Name)
		switch down := len(all) - len(slices.DeleteFunc(slices.Clone(all), failing)); {
		case len(all) == 0:
		case down == len(all):
			row.State, row.Class = "down", "critical"
		case down > 0:
			row.State, row.Class = fmt.Sprintf("%d of %d down", down, len(all)), "warning"
		case slices.ContainsFunc(all, func(u recurse.Status) bool { return u.Health == recurse.Up }):
			row.State, row.Class = "up", "passing"
		default:
			row.State = "not asked yet"
		}
	case dnszone.Writable:
	}
	return row
}

// upstreamsFor returns this agent's upstream DNS servers if zones includes a forwarded or secondary zone. It also makes the page
// poll, because the state of such zones can change without a write.
func (c *call) upstreamsFor(pg *page, zones ...dnszone.Info) []recurse.Status {
	if !slices.ContainsFunc(zones, func(z dnszone.Info) bool { return z.Settings.Type() != dnszone.Writable }) {
		return nil
	}
	pg.interval = trafficInterval
	if c.dc != c.Settings().Datacenter {
		return nil
	}
	return c.upstreams()
}
