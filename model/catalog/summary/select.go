package summary

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"consul.internal/model/catalog"
	"consul.internal/model/history"
)

// Values of Query.List.
const (
	Services = "services"
	Nodes    = "nodes"
	Causes   = "causes"
	Links    = "links"
	Findings = "findings"
	Zones    = "zones"
	Outcomes = "outcomes" // of the end of a drain
)

// MaxSize is the maximum number of items in a Result.
const MaxSize = 500

// Query specifies how to filter, sort and paginate a list.
type Query struct {
	List   string
	Search string // substring of a name, tag, ID or address
	State  string
	Tag    string // matched exactly if any service has this tag, otherwise as a substring
	// Sort is "name", "instances", "address" or "health" (the default). A leading "-" reverses
	// the order.
	Sort       string
	Page, Size int // pages count from 1; a page past the end selects the last one

	Drain string `cbor:",omitempty"` // the ID of the drain, for Outcomes
}

// Result is the page of a list that a Query selects.
type Result struct {
	Services, Nodes int    // totals for the whole catalog
	States          Health // matching rows by worst status, ignoring the Query.State filter
	Matches         int    // number of matches across all pages

	Rows     []Row
	Causes   []*Cause
	Links    []Link
	Findings []Finding `cbor:",omitempty"`
	// Zones and DrainEnd are nil if the server does not know their list, as release 0.8.0 does not.
	Zones    *ZoneList `cbor:",omitempty"`
	DrainEnd *DrainEnd `cbor:",omitempty"`
	// Verdicts is set in every list of services. Without it, release 0.8.0 assumes that States counts degraded services as
	// critical. Delete this when 0.8.0 is no longer supported.
	Verdicts bool `cbor:",omitempty"`
}

// Select returns the page that q asks for. The since function, which may be nil, reports when a
// check began to fail.
func (c Catalog) Select(q Query, since func(*catalog.Check) history.Moment) Result {
	r := Result{Services: len(c.Services), Nodes: len(c.Nodes)}
	q.Search = strings.ToLower(strings.TrimSpace(q.Search))
	switch q.List {
	case Services:
		r.Verdicts = true
		r.selectRows(c.Services, c.Drains, q)
	case Nodes:
		r.selectRows(c.Nodes, c.Drains, q)
	case Causes:
		all := c.causes(since)
		r.Matches, r.Causes = len(all), page(all, q)
	case Findings:
		r.Findings, r.Matches = c.find(q)
	case Zones:
		r.Zones, r.Matches = c.zones(q)
	case Outcomes:
		r.DrainEnd, r.Matches = c.drainEnd(q)
	case Links:
		all := c.links(q.Search)
		r.Matches, r.Links = len(all), page(all, q)
	}
	return r
}

func page[T any](all []T, q Query) []T {
	size := min(max(q.Size, 1), MaxSize)
	from := min(max(q.Page, 1)-1, max(len(all)-1, 0)/size) * size
	return all[from:min(from+size, len(all))]
}

func (r *Result) selectRows(all []*Item, drains []*catalog.Drain, q Query) {
	tagged := tagFilter(all, strings.ToLower(strings.TrimSpace(q.Tag)))
	list := withSidecars(all, func(it *Item) bool { return (q.Search == "" || it.matches(q.Search)) && tagged(it) })
	list = slices.DeleteFunc(list, func(it *Item) bool {
		state := it.stateAt(it.rank)
		r.States.Add(catalog.Status(state))
		return q.State != "" && q.State != state
	})
	order := func(a, b *Item) int { return 0 }
	by, reversed := strings.CutPrefix(q.Sort, "-")
	switch by {
	case "name":
	case "instances":
		order = func(a, b *Item) int { return a.Health.All() - b.Health.All() }
	case "address":
		parsed := make(map[*Item]netip.Addr, len(list))
		for _, it := range list {
			parsed[it], _ = netip.ParseAddr(it.Address) // host names fail to parse, so they sort first
		}
		order = func(a, b *Item) int { return cmp.Or(parsed[a].Compare(parsed[b]), cmp.Compare(a.Address, b.Address)) }
	default:
		order = func(a, b *Item) int { return cmp.Or(a.rank-b.rank, b.Failing.Count-a.Failing.Count) }
	}
	// cheap: the list is already nearly sorted by name
	slices.SortStableFunc(list, func(a, b *Item) int { return strings.Compare(a.order, b.order) })
	slices.SortStableFunc(list, order)
	if reversed {
		slices.Reverse(list)
	}
	r.Matches = len(list)
	for _, it := range page(list, q) {
		row := it.Row
		row.Drained = it.drained(drains)
		r.Rows = append(r.Rows, row)
	}
}

// withSidecars filters all with the wanted function. It merges the sidecars of each remaining service into that service's item,
// whose Sidecars field counts their health.
func withSidecars(all []*Item, wanted func(*Item) bool) []*Item {
	list := slices.Clone(all)
	for n, it := range all {
		if !wanted(it) {
			list[n] = nil
		}
	}
	for n, it := range all {
		if it.proxies == "" {
			continue
		}
		at, found := slices.BinarySearchFunc(all, it.proxies, func(o *Item, name string) int { return catalog.CompareFold(o.Name, name) })
		if found && list[at] != nil && all[at].proxies == "" {
			with := *list[at]
			for _, i := range it.instances {
				with.Sidecars.Add(OfInstance(i))
			}
			list[at], list[n] = with.ranked(), nil
		}
	}
	return slices.DeleteFunc(list, func(it *Item) bool { return it == nil })
}

func tagFilter(all []*Item, tag string) func(*Item) bool {
	if tag == "" {
		return func(*Item) bool { return true }
	}
	whole := func(it *Item) bool {
		return slices.ContainsFunc(it.Tags, func(t string) bool { return strings.EqualFold(t, tag) })
	}
	if slices.ContainsFunc(all, whole) {
		return whole
	}
	return func(it *Item) bool { return contains(tag, it.Tags...) }
}

func (it *Item) matches(search string) bool {
	if contains(search, it.Name, it.Address) || contains(search, it.Tags...) {
		return true
	}
	if len(search) >= minIDSearch && contains(search, it.ID) {
		return true
	}
	return slices.ContainsFunc(it.instances, func(i *catalog.Instance) bool {
		return strings.HasPrefix(cmp.Or(i.Service.Address, i.Node.Address), search)
	})
}

// minIDSearch is the minimum length of a search term that is matched against IDs. A shorter term
// such as "db" would match many UUIDs.
const minIDSearch = 4

func contains(lower string, texts ...string) bool {
	return slices.ContainsFunc(texts, func(s string) bool { return strings.Contains(strings.ToLower(s), lower) })
}
