package ui

import (
	"cmp"
	"maps"
	"net/url"
	"slices"
	"strings"

	"consul.internal/httpapi/situation"
	"consul.internal/model/catalog/summary"
	"consul.internal/rpc"
)

// pager holds the pagination state of a list.
type pager struct {
	All, Pages, Page, From, To int
	Before, After              string // links to the previous and next pages
}

// pageSize returns the number of rows per page, given the list's default page size.
func (c *call) pageSize(size int) int {
	if n := number(c.q.Get("per")); n > 0 {
		return min(c.limit(size), n) // keep the page size that the previous page used
	}
	return c.limit(size)
}

// pager returns the pagination state for the 1-based page number in ?page.
func (c *call) pager(all, size int) pager {
	p := pager{All: all, Pages: max(1, (all+size-1)/size)}
	p.Page = min(max(1, number(c.q.Get("page"))), p.Pages)
	p.From, p.To = min((p.Page-1)*size+1, all), min(p.Page*size, all)
	q := maps.Clone(c.q)
	if c.shrink > 1 || q.Has("per") {
		q.Set("per", text(size))
	}
	if p.Page > 1 {
		p.Before = withParameter(q, "page", text(p.Page-1))
	}
	if p.Page < p.Pages {
		p.After = withParameter(q, "page", text(p.Page+1))
	}
	return p
}

// paginate returns the part of a list that ?page selects.
func paginate[T any](c *call, all []T, size int) ([]T, pager) {
	p := c.pager(len(all), c.pageSize(size))
	return all[max(0, p.From-1):p.To], p
}

// withParameter encodes q with the named parameter replaced and pagination reset to page one.
func withParameter(q url.Values, name string, values ...string) string {
	q = maps.Clone(q)
	q.Del("page")
	q.Del("said")
	q[name] = values
	return "?" + q.Encode()
}

// Toggle returns a query string that applies a filter, or clears it if it is already active.
func (l *layoutData) Toggle(name, value string) string {
	if l.Query.Get(name) == value {
		return withParameter(l.Query, name)
	}
	return withParameter(l.Query, name, value)
}

// heading is a column header with a link that sorts by that column.
type heading struct{ Title, Link, Order string }

// Heading returns the header for the column with the given sort key.
func (l *layoutData) Heading(title, key string) heading {
	h := heading{Title: title}
	switch cmp.Or(l.Query.Get("sort"), l.order) {
	case key:
		h.Order, key = "ascending", "-"+key
	case "-" + key:
		h.Order = "descending"
	}
	h.Link = withParameter(l.Query, "sort", key)
	return h
}

// chip is a clickable badge that shows the count for one health state and filters the list by it.
type chip struct {
	State, Link string
	Verdict     summary.Verdict // replaces State as the label
	Count       int
	Chosen      bool
}

// Chips returns filter badges for the counts in h. The maintenance badge appears only if its count is nonzero or its filter is
// active.
func (l *layoutData) Chips(h health) []chip {
	all := []chip{{State: "passing", Count: h.Passing}, {State: "warning", Count: h.Warning}, {State: "critical", Count: h.Critical}}
	if h.Maintenance > 0 || l.Query.Get("state") == "maintenance" {
		all = append(all, chip{State: "maintenance", Count: h.Maintenance})
	}
	for i, c := range all {
		all[i].Link, all[i].Chosen = l.Toggle("state", c.State), l.Query.Get("state") == c.State
	}
	return all
}

// ServiceChips is like Chips, for whole services.
func (l *layoutData) ServiceChips(r summary.Result) []chip {
	all := l.Chips(r.States)
	for i, c := range all {
		all[i].Verdict = summary.VerdictOf(c.State)
	}
	return all
}

// tagLinks holds filter links for a row's first few tags, and the number of tags omitted.
type tagLinks struct {
	Links []pair
	More  int
}

// TagLinks returns the links for a row's tags.
func (l *layoutData) TagLinks(tags []string) tagLinks {
	t := tagLinks{More: few(tags).More()}
	from := l
	if len(l.Query.Encode()) > outputShort { // the query string is too long to repeat in every tag's link
		from = &layoutData{Query: url.Values{"tag": l.Query["tag"]}}
	}
	for _, tag := range few(tags).First {
		t.Links = append(t.Links, pair{shorten(tag, shortText), from.Toggle("tag", strings.TrimSuffix(shorten(tag, 2*outputShort), "…"))})
	}
	return t
}

// sortRows sorts rows by the column in ?sort and then by name, ignoring case. The cell function
// must return a row's text for a column, or the row's name if the column is unknown.
func sortRows[T any](c *call, pg *page, rows []T, cell func(row T, column string) string) {
	pg.order = "name"
	by, reversed := strings.CutPrefix(c.q.Get("sort"), "-")
	slices.SortStableFunc(rows, func(a, b T) int {
		if n := naturally(cell(a, by), cell(b, by)); n != 0 {
			return n
		}
		return naturally(cell(a, "name"), cell(b, "name"))
	})
	if reversed {
		slices.Reverse(rows)
	}
}

// naturally compares two names in natural order, so that "a2" sorts before "a10".
func naturally(a, b string) int { return cmp.Compare(summary.Natural(a), summary.Natural(b)) }

// summaryData is one page of a list that was filtered and paginated by a server.
type summaryData struct {
	filters
	pager
	summary.Result
	Leader string // address of the leader's node

	impacts  *situation.Report // of the services that are down
	policies map[string]bool   // the lower-case names of the traffic policies
}

// summaryPage fetches one page of the named list, using the filters and page number in the URL.
func summaryPage(c *call, pg *page, list string, size int) (d *summaryData, err error) {
	d = &summaryData{filters: filtersOf(c)}
	pg.Data, pg.order, size = d, "health", c.pageSize(size)
	d.Result, err = summarize(c, pg, summary.Query{
		List: list, Search: d.Search, State: d.State, Tag: d.Tag, Sort: c.q.Get("sort"), Page: number(c.q.Get("page")), Size: size,
	})
	d.pager = c.pager(d.Matches, size)
	if err == nil {
		d.readMarks(c, pg, list)
	}
	return d, err
}

// summarize asks a server for a catalog summary.
func summarize(c *call, pg *page, q summary.Query) (summary.Result, error) {
	out, err := rpc.Call(c.r.Context(), c.Caller, rpc.CatalogSummary, &rpc.SummaryRequest{ReadOptions: c.options(), Query: q})
	if err != nil {
		return summary.Result{}, err
	}
	addWatch(c, pg, rpc.CatalogSummary, rpc.SummaryRequest{ReadOptions: c.options()}, &out.ReadMeta)
	return out.Result, nil
}
