package ui

import (
	"fmt"
	"slices"

	"consul.internal/acl"
	"consul.internal/model/configentry"
	"consul.internal/rpc"
)

type entriesData struct {
	filters
	pager
	Rows  []*configentry.Entry
	Total int
}

// entries loads the list of config entries.
func entries(c *call, pg *page) error {
	pg.Title = "Config entries"
	d := &entriesData{filters: filtersOf(c)}
	pg.Data = d
	out, err := readLive(c, pg, rpc.ConfigList, &rpc.ConfigListRequest{ReadOptions: c.options(), WithPolicies: true, WithNetworks: true})
	if err != nil {
		return err
	}
	d.Total = len(out.Entries)
	rows := slices.DeleteFunc(slices.Clone(out.Entries), func(e *configentry.Entry) bool { return !matches(d.Search, e.Kind, e.Name) })
	sortRows(c, pg, rows, func(e *configentry.Entry, column string) string {
		switch column {
		case "kind":
			return e.Kind
		case "changed":
			return fmt.Sprintf("%020d", e.ModifyIndex)
		}
		return e.Name
	})
	d.Rows, d.pager = paginate(c, rows, itemsPerPage)
	var indexes []uint64
	for _, e := range d.Rows {
		indexes = append(indexes, e.ModifyIndex)
	}
	readTimes(c, pg, indexes...)
	pg.MayWrite = c.writesEntries()
	return nil
}

// writesEntries reports whether the token may write any config entries. The servers authorize
// each individual write.
func (c *call) writesEntries() bool {
	return c.writesAny(acl.Service) || c.writesAny(acl.Intention) ||
		c.allowed(acl.Mesh, "", acl.Write) || c.allowed(acl.Operator, "", acl.Write)
}

type entryData struct {
	*configentry.Entry
	Text string
}

// entry loads one config entry.
func entry(c *call, pg *page) error {
	kind, name := c.part(1), c.part(2)
	pg.Title, pg.samePath = name, []string{"config"}
	if name == "" {
		return missing("The address must have the kind and the name of a config entry.")
	}
	out, err := readLive(c, pg, rpc.ConfigGet, &rpc.ConfigGetRequest{ReadOptions: c.options(), Kind: kind, Name: name})
	if err != nil {
		return err
	}
	if len(out.Entries) == 0 {
		return missing("This config entry does not exist, or your token may not read it.")
	}
	pg.Data = &entryData{out.Entries[0], shorten(documentOf(out.Entries[0]), c.limit(maxShownText))}
	pg.MayWrite = c.writesEntries()
	readTimes(c, pg, out.Entries[0].ModifyIndex)
	c.addCurl(pg, "/v1/config/"+kind+"/"+name, "pretty")
	return nil
}
