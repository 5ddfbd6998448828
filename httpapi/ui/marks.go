package ui

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"consul.internal/acl"
	"consul.internal/dnsserver"
	dnsnames "consul.internal/httpapi/dns"
	"consul.internal/httpapi/edge"
	"consul.internal/model/catalog"
	"consul.internal/model/catalog/summary"
	"consul.internal/model/configentry"
	"consul.internal/model/dnszone"
	"consul.internal/rpc"
)

// readMarks reads the traffic policies for a list of services, and makes any list update when a drain starts or ends. On error,
// the list is shown without these marks.
func (d *summaryData) readMarks(c *call, pg *page, list string) {
	ctx, cancel := rpc.WithTimeout(c.r.Context(), asideTimeout)
	defer cancel()
	c = c.with(ctx)
	if c.allowed(acl.Operator, "", acl.Read) {
		_, _ = readLive(c, pg, rpc.DrainList, &rpc.DrainListRequest{ReadOptions: c.options()}) // The rows have the counts already.
	}
	if list != summary.Services {
		return
	}
	filtered := pg.Filtered
	out, err := readLive(c, pg, rpc.ConfigList, &rpc.ConfigListRequest{ReadOptions: c.options(), Kind: configentry.KindTrafficPolicy})
	if err != nil {
		return
	}
	pg.Filtered = filtered // A hidden policy does not make the list of services incomplete.
	d.policies = map[string]bool{}
	for _, e := range out.Entries {
		d.policies[catalog.Fold(e.Name)] = true
	}
}

// markFailovers finds the services of the page that a failover covers. In the order of health, they follow the outages.
func (d *summaryData) markFailovers(c *call, pg *page) {
	var down []string
	for _, row := range d.Rows {
		if row.Verdict() == summary.Down {
			down = append(down, row.Name)
		}
	}
	began := time.Now()
	d.impacts = c.Situation.Impacts(c.r.Context(), c.dc, down)
	pg.waited += time.Since(began)
	if len(down) > 0 {
		pg.interval = datacentersInterval // a failover also depends on other datacenters
	}
	if cmp.Or(c.q.Get("sort"), "health") == "health" {
		rank := func(row summary.Row) int { return min(len(d.Failover(row.Name)), 1) }
		slices.SortStableFunc(d.Rows[:len(down)], func(a, b summary.Row) int { return rank(a) - rank(b) })
	}
}

// Failover returns where the clients of a service that is down get healthy instances, or "".
func (d *summaryData) Failover(service string) string {
	return d.impacts.Failover(summary.Few([]string{service}))
}

// HasPolicy reports whether a traffic policy has this name.
func (d *summaryData) HasPolicy(name string) bool { return d.policies[catalog.Fold(name)] }

// mark is a badge in a row. The zero value shows nothing.
type mark struct{ State, Text string }

// markAliases marks the ALIAS records whose targets have no healthy answer at this agent. Like the DNS page, it needs agent:read.
func (c *call) markAliases(pg *page, rows []recordRow) {
	if c.DNS == nil || c.dc != c.Settings().Datacenter || !c.allowed(acl.Agent, c.Settings().NodeName, acl.Read) {
		return
	}
	ctx, cancel := rpc.WithTimeout(c.r.Context(), asideTimeout)
	defer cancel()
	for i, row := range rows {
		if row.Type == dnszone.ALIAS && len(row.Data) > 0 && (row.Datacenter == "" || catalog.EqualFold(row.Datacenter, c.dc)) {
			rows[i].Mark, pg.interval = c.targetMark(ctx, row.Data[0]), trafficInterval
		}
	}
}

// targetMark returns the badge for an ALIAS target. It queries DNS rather than the catalog, so that tags, failover and the DNS
// token are taken into account.
func (c *call) targetMark(ctx context.Context, target string) mark {
	failing := func(i dnsserver.ExplainedInstance) bool { return i.Status == string(catalog.Critical) }
	found := mark{"critical", "target has no answer"}
	for _, qtype := range []string{"A", "AAAA"} {
		if ctx.Err() != nil {
			return mark{Text: "not checked"}
		}
		e, err := c.DNS.Explain(ctx, target, qtype, edge.ClientAddr(c.r))
		switch {
		case err != nil || ctx.Err() != nil:
			return mark{Text: "not checked"}
		case slices.ContainsFunc(e.Instances, func(i dnsserver.ExplainedInstance) bool { return i.Given && failing(i) }):
			return mark{"critical", "target uses its last resort"}
		case e.Records > 0:
			return mark{}
		case len(e.Instances) > 0:
			var d dnsnames.Verdict
			dnsnames.DiagnoseInstances(&d, e)
			found = mark{d.State, strings.ToLower(d.Title)}
		}
	}
	return found
}
