package ui

import (
	"context"
	"slices"
	"unicode/utf8"

	"consul.internal/acl"
	"consul.internal/model/kv"
)

type eventRow struct {
	*kv.Event
	Text string
}

type eventsData struct {
	filters
	pager
	Elsewhere bool // the page is about another datacenter, whose events this agent does not receive
	Rows      []eventRow
	Total     int
}

// events loads the events that this agent has received, newest first.
func events(c *call, pg *page) error {
	pg.Title = "Events"
	d := &eventsData{filters: filtersOf(c), Elsewhere: c.dc != c.Settings().Datacenter}
	pg.Data = d
	if d.Elsewhere {
		pg.static = true
		return nil
	}
	who, err := c.Principal(c.r)
	if err != nil {
		return err
	}
	index, list := c.Events.List(c.r.Context(), "", func(*kv.Event) bool { return true }, 0)
	pg.watches = append(pg.watches, func(ctx context.Context) error {
		c.Events.List(ctx, "", func(*kv.Event) bool { return true }, index)
		return nil
	})
	list = slices.DeleteFunc(slices.Clone(list), func(e *kv.Event) bool { return !who.Allowed(acl.Event, e.Name, acl.Read) })
	d.Total = len(list)
	slices.Reverse(list)
	list = slices.DeleteFunc(list, func(e *kv.Event) bool { return !matches(d.Search, e.Name, e.ID, string(e.Payload)) })
	list, d.pager = paginate(c, list, itemsPerPage)
	for _, e := range list {
		row := eventRow{Event: e, Text: "(binary)"}
		if utf8.Valid(e.Payload) {
			row.Text = shorten(string(e.Payload), shortText)
		}
		d.Rows = append(d.Rows, row)
	}
	return nil
}
