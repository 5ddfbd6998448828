package ui

import (
	"slices"
	"strings"
	"time"

	"consul.internal/acl"
	"consul.internal/dnsserver/recurse"
	dnsnames "consul.internal/httpapi/dns"
)

// upstreamRow is a recursor or a server of forwarded zones, as this agent sees it.
type upstreamRow struct {
	recurse.Status
	State, Delay string // CSS class for the server's health, and its formatted latency
	UsedFor      string
}

// upstreamList holds the rows to show, failing servers first. More counts the omitted rows.
type upstreamList struct {
	Rows []upstreamRow
	More int
}

// upstreams returns the agent's upstream DNS servers that the token may see. The token needs agent:read. For the servers of a
// forwarded zone, it also needs dns_zone:read or operator:read.
func (c *call) upstreams() []recurse.Status {
	if c.Upstreams == nil || !c.allowed(acl.Agent, c.Settings().NodeName, acl.Read) {
		return nil
	}
	reads := func(what acl.Resource, name string) bool { return c.allowed(what, name, acl.Read) }
	return dnsnames.ReadableUpstreams(c.Upstreams.Upstreams(c.r.Context()), reads)
}

// serving returns the upstreams of a forwarded zone.
func serving(all []recurse.Status, zone string) (some []recurse.Status) {
	for _, u := range all {
		if slices.Contains(u.Zones, zone) {
			some = append(some, u)
		}
	}
	return some
}

func failing(u recurse.Status) bool { return u.Health == recurse.Down || u.Health == recurse.Self }

func (c *call) upstreamList(all []recurse.Status) upstreamList {
	const zonesShown = 3
	var bad, others []upstreamRow
	for _, u := range all {
		row := upstreamRow{Status: u}
		if u.DelaySeconds > 0 {
			row.Delay = rtt(time.Duration(u.DelaySeconds * float64(time.Second)))
		}
		uses := slices.Clone(u.Zones[:min(len(u.Zones), zonesShown)])
		if u.Recursor {
			uses = slices.Insert(uses, 0, "outside names")
		}
		if row.UsedFor = strings.Join(uses, ", "); len(u.Zones) > zonesShown {
			row.UsedFor += " and " + count(len(u.Zones)-zonesShown, "more DNS zone")
		}
		if u.Health == recurse.Up {
			row.State = "passing"
		}
		if failing(u) {
			row.State = "critical"
			bad = append(bad, row)
		} else {
			others = append(others, row)
		}
	}
	rows := append(bad, others...)
	shown := min(len(rows), c.limit(itemsPerPage))
	return upstreamList{rows[:shown], len(rows) - shown}
}
