package ui

import (
	"cmp"
	"fmt"
	"html/template"
	"net"
	"slices"

	"consul.internal/model/catalog"
	"consul.internal/model/catalog/summary"
)

// health counts checks or instances by state.
type health = summary.Health

// healthHTML renders a health bar and per-state counts. It builds the HTML directly, because a
// template would dominate the time it takes to render a list.
func healthHTML(h health) template.HTML {
	var bar, counts string
	at, states := 0, []string{"passing", "maintenance", "warning", "critical"}
	for i, n := range []int{h.Passing, h.Maintenance, h.Warning, h.Critical} {
		if n > 0 {
			bar += fmt.Sprintf(`<rect class="%s" x="%d" width="%d" height="1"/>`, states[i], at, n)
			counts = fmt.Sprintf(`<span class="st %s"><span class="sr">%[1]s </span>%d</span>`, states[i], n) + counts
			at += n
		}
	}
	return template.HTML(fmt.Sprintf( //nolint:gosec // only constants and numbers
		`<span class="health"><svg class="bar" viewBox="0 0 %d 1" preserveAspectRatio="none" aria-hidden="true">%s</svg><span class="counts">%s</span></span>`,
		max(at, 1), bar, cmp.Or(counts, `<span class="dim">none</span>`)))
}

// severity returns the sort rank of a health state, with the worst state first.
func severity(state string) int {
	return slices.Index([]string{"critical", "warning", "maintenance", "none", "passing"}, state)
}

// filters holds the search term, health state and tag by which the user has narrowed a list.
type filters struct {
	Search, State, Tag string
}

type choice struct {
	Value, Title string
	Chosen       bool
}

func filtersOf(c *call) filters {
	f := filters{Search: c.q.Get("q"), State: c.q.Get("state"), Tag: c.q.Get("tag")}
	if f.Search == "" {
		f.Search = c.q.Get("filter") // the parameter name that Consul's own UI uses
	}
	return f
}

// services loads the list of services with their health.
func services(c *call, pg *page) error {
	pg.Title = "Services"
	d, err := summaryPage(c, pg, summary.Services, servicesPerPage)
	if err == nil {
		d.markFailovers(c, pg)
	}
	return err
}

// checkRow is a health check prepared for display.
type checkRow struct {
	*catalog.Check
	State string
	Of    string // "node" for node-level checks, otherwise empty
	Text  string // shortened output
	Strip *strip // optional
}

// stateOf returns the CSS class of a status.
func stateOf(s catalog.Status) string {
	var h health
	h.Add(s)
	return h.State()
}

func checksOf(list []*catalog.Check, most, output int, outputOfPassing bool) (out []checkRow, more int) {
	list = slices.Clone(list)
	slices.SortStableFunc(list, func(a, b *catalog.Check) int {
		return cmp.Or(cmp.Compare(severity(stateOf(summary.OfCheck(a))), severity(stateOf(summary.OfCheck(b)))), cmp.Compare(a.Name, b.Name))
	})
	for i, ch := range list {
		if i == most {
			return out, len(list) - most
		}
		s := checkRow{Check: ch, State: stateOf(summary.OfCheck(ch))}
		if ch.ServiceID == "" {
			s.Of = "node"
		}
		if outputOfPassing || s.State != "passing" {
			s.Text = shorten(plainText(ch.Output), output)
		}
		out = append(out, s)
	}
	return out, 0
}

type instanceRow struct {
	*catalog.Instance
	State  string
	At     string // address and port
	Tags   []string
	More   int
	Checks []checkRow
	Others int // number of checks that are not shown
}

func instanceOf(i *catalog.Instance, most, output int, all bool) instanceRow {
	row := instanceRow{Instance: i, State: stateOf(summary.OfInstance(i)), Tags: i.Service.Tags}
	row.At = cmp.Or(i.Service.Address, i.Node.Address)
	if i.Service.Port != 0 {
		row.At = net.JoinHostPort(row.At, text(i.Service.Port))
	}
	if len(row.Tags) > tagsShown && !all {
		row.Tags, row.More = row.Tags[:tagsShown], len(row.Tags)-tagsShown
	}
	row.Checks, row.Others = checksOf(i.Checks, most, output, all)
	return row
}
