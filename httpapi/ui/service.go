package ui

import (
	"cmp"
	"fmt"
	"html/template"
	"maps"
	"net"
	"slices"
	"strings"

	"consul.internal/httpapi/metricsproxy"
	"consul.internal/model/catalog"
	"consul.internal/model/catalog/summary"
	"consul.internal/rpc"
)

// health counts checks or instances by state.
type health = summary.Health

// healthHTML renders a health bar and per-state counts. It builds the HTML directly, because a
// template would dominate the time it takes to render a list.
func healthHTML(h health) template.HTML {
	var bar, counts string
	at, states := 0, []string{"passing", "warning", "critical"}
	for i, n := range []int{h.Passing, h.Warning, h.Critical} {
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
	return slices.Index([]string{"critical", "warning", "none", "passing"}, state)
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

func instancesMeta(o *rpc.InstancesReply) *rpc.ReadMeta { return &o.ReadMeta }

// services loads the list of services with their health.
func services(c *call, pg *page) error {
	pg.Title = "Services"
	_, err := summaryPage(c, pg, summary.Services, servicesPerPage)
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
		return cmp.Or(cmp.Compare(severity(stateOf(a.Status)), severity(stateOf(b.Status))), cmp.Compare(a.Name, b.Name))
	})
	for i, ch := range list {
		if i == most {
			return out, len(list) - most
		}
		s := checkRow{Check: ch, State: stateOf(ch.Status)}
		if ch.ServiceID == "" {
			s.Of = "node"
		}
		if outputOfPassing || s.State != "passing" {
			s.Text = shorten(strings.TrimSpace(ch.Output), output)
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
	row := instanceRow{Instance: i, State: stateOf(i.Status()), Tags: i.Service.Tags}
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

type serviceData struct {
	filters
	pager
	Name    string
	DNSName string
	Charts  string // dashboard URL; optional
	Health  health // counts the instances that match every filter except State
	Total   health
	Strip   *strip
	Rows    []instanceRow
	Tags    []string
}

// service loads a service's instance list, or a single instance if the URL names one.
func service(c *call, pg *page) error {
	name := c.part(1)
	pg.Title = name
	if c.part(2) == "instances" && c.part(3) != "" && c.part(4) != "" {
		return instance(c, pg, name)
	}
	pg.samePath = c.at[:2]
	d := &serviceData{filters: filtersOf(c), Name: name}
	pg.Data = d
	out, err := readLive(c, pg, rpc.HealthService, &rpc.ServiceRequest{ReadOptions: c.options(), Service: name}, instancesMeta)
	if err != nil {
		return err
	}
	if len(out.Instances) == 0 {
		return missing("This service is not registered in " + c.dc + ", or your token may not read it.")
	}
	d.DNSName = c.dnsName(name, "service")
	c.addDig(pg, d.DNSName, "SRV")
	c.addCurl(pg, "/v1/health/service/"+name, "pretty")
	d.Charts = metricsproxy.Link(c.cfg.Dashboard, c.dc, out.Instances[0].Service.Name)
	tags := map[string]struct{}{}
	var kept []*catalog.Instance
	var checks []*catalog.Check
	for _, i := range out.Instances {
		d.Total.Add(i.Status())
		checks = append(checks, i.Checks...)
		for _, t := range i.Service.Tags {
			if len(t) <= shortText {
				tags[t] = struct{}{}
			}
		}
		if d.Tag != "" && !i.HasTag(d.Tag) ||
			!matches(d.Search, i.Node.Name, i.Service.ID, i.Service.Address, i.Node.Address, strings.Join(i.Service.Tags, " ")) {
			continue
		}
		d.Health.Add(i.Status())
		if d.State == "" || stateOf(i.Status()) == d.State {
			kept = append(kept, i)
		}
	}
	d.Tags = slices.Sorted(maps.Keys(tags))
	d.Tags = d.Tags[:min(len(d.Tags), metaShown)]
	slices.SortStableFunc(kept, func(a, b *catalog.Instance) int {
		return cmp.Or(cmp.Compare(severity(stateOf(a.Status())), severity(stateOf(b.Status()))),
			cmp.Compare(a.Node.Name, b.Node.Name), cmp.Compare(a.Service.ID, b.Service.ID))
	})
	kept, d.pager = paginate(c, kept, instancesPerPage)
	hour := readLastHour(c, name, "")
	d.Strip = hour.strip(checks, nil)
	for _, i := range kept {
		row := instanceOf(i, checksShown, outputShort, false)
		hour.addStrips(row.Checks)
		d.Rows = append(d.Rows, row)
	}
	return nil
}

type instanceData struct {
	instanceRow
	Maintenance *maintenance
}

// instance loads the detail page of a service instance.
func instance(c *call, pg *page, name string) error {
	node, id := c.part(3), c.part(4)
	pg.Title, pg.template, pg.samePath = id, "instance", c.at[:2]
	out, err := readLive(c, pg, rpc.HealthService, &rpc.ServiceRequest{ReadOptions: c.options(), Service: name}, instancesMeta)
	if err != nil {
		return err
	}
	for _, i := range out.Instances {
		if strings.EqualFold(i.Node.Name, node) && i.Service.ID == id {
			d := instanceData{instanceOf(i, c.limit(2*checksShown), outputLong, true), c.maintenanceOf(i.Node, i.Service, i.Checks)}
			pg.Data = d
			readLastHour(c, name, node).addStrips(d.Checks)
			readTimes(c, pg, i.Service.CreateIndex, i.Service.ModifyIndex)
			return nil
		}
	}
	return missing("This instance of " + name + " is not registered.")
}
