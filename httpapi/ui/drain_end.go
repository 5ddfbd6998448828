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
	Total drainReturn
	Rows  []*drainReturn
	More  int
}

// drainReturn counts the outcomes for a service's drained instances when their drain ends.
type drainReturn struct {
	Service                            string
	Returning, Unhealthy, StillDrained int
}

func (r *drainReturn) add(i *catalog.Instance, others []*catalog.Drain) {
	switch {
	case i.DrainedBy(others...):
		r.StillDrained++
	case slices.ContainsFunc(i.Checks, func(c *catalog.Check) bool { return c.Status == catalog.Critical }):
		r.Unhealthy++
	default:
		r.Returning++
	}
}

// drainEnd loads the preview of ending the drain whose ID is in ?end.
func drainEnd(c *call, pg *page) error {
	pg.template, pg.static = "drain_end", true
	active, at, err := findDrain(c, c.q.Get("end"))
	if err != nil {
		return err
	}
	all, err := readLive(c, pg, rpc.CatalogInventory, &rpc.NodeRequest{ReadOptions: c.options()})
	if err != nil {
		return err
	}
	d := &drainEndData{Drain: active[at], Back: c.afterDrain(c.q)}
	pg.Title, pg.Data = "End the drain of "+d.Drain.Selection()+"?", d
	others := slices.Concat(active[:at], active[at+1:])
	for _, service := range summary.Of(all.Nodes).Services {
		row := &drainReturn{Service: service.Name}
		covered := service.CoveredBy(d.Drain)
		for _, i := range covered {
			row.add(i, others)
			d.Total.add(i, others)
		}
		switch {
		case len(covered) == 0:
		case len(d.Rows) < servicesPerPage:
			d.Rows = append(d.Rows, row)
		default:
			d.More++
		}
	}
	return nil
}

// findDrain returns the active drains, and the place of the one with an ID.
func findDrain(c *call, id string) (active []*catalog.Drain, at int, err error) {
	out, err := rpc.Call(c.r.Context(), c.Caller, rpc.DrainList, &rpc.DrainListRequest{ReadOptions: c.current()})
	if err != nil {
		return nil, 0, c.drainError(err)
	}
	if at = slices.IndexFunc(out.Drains, func(d *catalog.Drain) bool { return d.ID == id }); at < 0 {
		return nil, 0, missing("This drain has already ended.")
	}
	return out.Drains, at, nil
}
