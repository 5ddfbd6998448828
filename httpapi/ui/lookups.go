package ui

import (
	"maps"
	"net/url"
	"slices"
	"time"

	"consul.internal/httpapi/edge"
	"consul.internal/model/lookups"
)

type lookupsData struct {
	*lookups.Report
	Form       url.Values // the request without its period
	Period     string
	Periods    []pair
	Summary    string
	Brief      bool
	Zone       string // set if the name is a zone, whose unasked names the page offers
	ShownUsers []lookups.User
	ShownNames []lookups.Use
	ShownGaps  []lookups.Gap
	More       int
	Limits     string
}

// whoAsks asks the agents once about the names in the parameters. The page does not refresh itself, because asking wakes every agent.
func whoAsks(c *call, pg *page) error {
	pg.static, pg.samePath, pg.Title = true, []string{"services"}, "Who asks for these names?"
	if err := c.unblocked(lookups.Path); err != nil {
		return err
	}
	r, err := edge.AskLookups(c.r, c.Caller)
	if err != nil {
		return err
	}
	d := &lookupsData{
		Report: r, Form: maps.Clone(c.q), Period: r.Time.Sub(r.Since).String(), Zone: c.q.Get("of"), Limits: lookups.Limits,
		ShownGaps: r.Unknown[:min(len(r.Unknown), itemsPerPage)],
	}
	d.Form.Del("since")
	const day = 24 * time.Hour
	for _, period := range slices.Compact(slices.Sorted(slices.Values([]time.Duration{time.Hour, day, 7 * day, 30 * day, 90 * day, r.Time.Sub(r.Since)}))) {
		d.Periods = append(d.Periods, pair{lookups.Span(period), period.String()})
	}
	switch {
	case !c.q.Has("name"):
		pg.Title, d.Summary = "Names without a lookup", r.UnaskedHeadline()
		d.ShownNames, d.More = r.Names[:min(len(r.Names), itemsPerPage)], r.Unasked-itemsPerPage
	case c.q.Has("brief") || len(r.Names) != 1:
		d.Brief, d.ShownNames = true, r.Names
	default:
		pg.Title, d.Summary = "Who asks for "+r.Names[0].Name+"?", r.Headline()
		d.ShownUsers, d.More = r.Users[:min(len(r.Users), itemsPerPage)], len(r.Users)-itemsPerPage
	}
	if dc := c.q.Get("dc"); dc != "" {
		pg.Title += " (" + dc + ")"
	}
	pg.Data = d
	return nil
}
