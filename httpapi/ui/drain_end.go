package ui

import (
	"slices"

	"consul.internal/model/catalog"
	"consul.internal/model/catalog/summary"
	"consul.internal/rpc"
)

type drainEndData struct {
	Drain *catalog.Drain
	Back  string
	*summary.DrainEnd
	More int
}

// drainEnd loads the preview of ending the drain whose ID is in ?end.
func drainEnd(c *call, pg *page) error {
	pg.template, pg.static = "drain_end", true
	active, at, err := findDrain(c, c.q.Get("end"))
	if err != nil {
		return err
	}
	r, err := summarizeDrains(c, summary.Query{List: summary.Outcomes, Drain: active[at].ID, Size: servicesPerPage}, c.current(), active)
	if err != nil {
		return err
	}
	d := &drainEndData{Drain: active[at], Back: c.afterDrain(c.q), DrainEnd: r.DrainEnd, More: r.Matches - len(r.DrainEnd.Rows)}
	pg.Title, pg.Data = "End the drain of "+d.Drain.Selection()+"?", d
	pg.Filtered = pg.Filtered || r.filtered
	return nil
}

// drainsSummary is the result of summarizeDrains.
type drainsSummary struct {
	summary.Result
	filtered bool // by ACLs
}

// summarizeDrains asks a server for the list summary.Zones or summary.Outcomes. active lists the datacenter's drains.
func summarizeDrains(c *call, q summary.Query, opts rpc.ReadOptions, active []*catalog.Drain) (drainsSummary, error) {
	out, err := rpc.Call(c.r.Context(), c.Caller, rpc.CatalogSummary, &rpc.SummaryRequest{ReadOptions: opts, Query: q})
	if err != nil {
		return drainsSummary{}, err
	}
	if known := (q.List == summary.Zones && out.Result.Zones != nil) || (q.List == summary.Outcomes && out.Result.DrainEnd != nil); !known {
		return summarizeInventory(c, q, active)
	}
	return drainsSummary{out.Result, out.Filtered}, nil
}

// summarizeInventory is summarizeDrains for a server that lacks these lists. Delete this when 0.8.0 is no longer supported.
func summarizeInventory(c *call, q summary.Query, active []*catalog.Drain) (drainsSummary, error) {
	out, err := rpc.Call(c.r.Context(), c.Caller, rpc.CatalogInventory, &rpc.NodeRequest{ReadOptions: c.options()})
	if err != nil {
		return drainsSummary{}, err
	}
	all := summary.Of(out.Nodes)
	all.Drains = active
	return drainsSummary{all.Select(q, nil), out.Filtered}, nil
}

// findDrain returns the active drains, and the place of the one with an ID.
func findDrain(c *call, id string) (active []*catalog.Drain, at int, err error) {
	out, err := rpc.Call(c.r.Context(), c.Caller, rpc.DrainList, &rpc.DrainListRequest{ReadOptions: c.current()})
	if err != nil {
		return nil, 0, err
	}
	if at = slices.IndexFunc(out.Drains, func(d *catalog.Drain) bool { return d.ID == id }); at < 0 {
		return nil, 0, missing("This drain has already ended.")
	}
	return out.Drains, at, nil
}
