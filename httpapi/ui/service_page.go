package ui

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"consul.internal/httpapi/metricsproxy"
	"consul.internal/model/catalog"
	"consul.internal/model/catalog/summary"
	"consul.internal/rpc"
)

type serviceData struct {
	filters
	pager
	Name    string
	Tab     string // the path segment after the name; "" for the summary
	DNSName string // empty if Name cannot be a DNS label
	Charts  string // dashboard URL; optional
	Health  health // counts the instances that match every filter except State
	Total   health
	Strip   *strip
	Rows    []servedRow
	Tags    []string

	// Each tab sets some of these.
	Flow      *flow
	Drains    *drainsSection
	Policy    *policyForm
	Routing   []routingEntry
	Peers     *servicePeers
	Elsewhere []serviceThere
}

// servedRow is an instance on the page of its service.
type servedRow struct {
	instanceRow
	Drained bool
}

// Tabs returns the tabs of the service page. Tabs that also exist in Consul's UI use the same paths.
func (d *serviceData) Tabs() []choice {
	tabs := []choice{
		{"", "Summary", false}, {"routing", "Routing", false}, {"topology", "Connections", false}, {"elsewhere", "Elsewhere", false},
	}
	for i := range tabs {
		tabs[i].Chosen = tabs[i].Value == d.Tab
	}
	return tabs
}

// service loads a tab of a service's page, or a single instance if the URL names one.
func service(c *call, pg *page) error {
	name := c.part(1)
	pg.Title = name
	if c.part(2) == "instances" && c.part(3) != "" && c.part(4) != "" {
		return instance(c, pg, name)
	}
	pg.samePath = c.at[:2]
	d := &serviceData{filters: filtersOf(c), Name: name}
	if slices.ContainsFunc(d.Tabs(), func(t choice) bool { return t.Value != "" && t.Value == c.part(2) }) {
		d.Tab, pg.samePath = c.part(2), c.at[:3]
	}
	pg.Data = d
	out, err := readLive(c, pg, rpc.HealthService, &rpc.ServiceRequest{ReadOptions: c.options(), Service: name})
	if err != nil {
		return err
	}
	if len(out.Instances) == 0 && !leadsOn(c, name) {
		return missing("This service is not registered in " + c.dc + ", or your token may not read it.")
	}
	if fitsLabel(name) {
		d.DNSName = c.completeName(name)
	}
	if len(out.Instances) > 0 {
		d.Charts = metricsproxy.Link(c.cfg.Dashboard, c.dc, out.Instances[0].Service.Name)
	}
	for _, i := range out.Instances {
		d.Total.Add(summary.OfInstance(i))
	}
	switch d.Tab {
	case "routing":
		d.loadRouting(c, pg, out.Instances)
	case "topology":
		d.Peers, err = peersOf(c, pg, name)
	case "elsewhere":
		d.loadElsewhere(c, pg)
	default:
		drains := readDrains(c, pg, name, out.Instances)
		if d.State == "" { // omit the diagram when filtering by state, so that the matches stay at the top
			d.Flow, d.Drains = flowOf(c, pg, name, out.Instances, nil, wideFlow), drains
		}
		d.loadInstances(c, out.Instances, drains.inEffect(c, pg))
		if d.DNSName != "" {
			c.addDig(pg, d.DNSName, "SRV")
		}
		c.addCurl(pg, "/v1/health/service/"+name, "pretty")
	}
	return err
}

// loadInstances sets the rows of the instances that match the filters.
func (d *serviceData) loadInstances(c *call, all []*catalog.Instance, drains []*catalog.Drain) {
	tags := map[string]struct{}{}
	order := map[*catalog.Instance]string{}
	var kept []*catalog.Instance
	var checks []*catalog.Check
	for _, i := range all {
		checks = append(checks, i.Checks...)
		for _, t := range i.Service.Tags {
			if len(t) <= shortText {
				tags[t] = struct{}{}
			}
		}
		if (d.Tag != "" && !i.HasTag(d.Tag)) ||
			!matches(d.Search, i.Node.Name, i.Service.ID, i.Service.Address, i.Node.Address, strings.Join(i.Service.Tags, " ")) {
			continue
		}
		d.Health.Add(summary.OfInstance(i))
		if d.State == "" || stateOf(summary.OfInstance(i)) == d.State {
			kept, order[i] = append(kept, i), summary.Natural(i.Node.Name+" "+i.Service.ID)
		}
	}
	d.Tags = slices.Sorted(maps.Keys(tags))
	d.Tags = d.Tags[:min(len(d.Tags), metaShown)]
	slices.SortStableFunc(kept, func(a, b *catalog.Instance) int {
		return cmp.Or(cmp.Compare(severity(stateOf(summary.OfInstance(a))), severity(stateOf(summary.OfInstance(b)))),
			cmp.Compare(order[a], order[b]))
	})
	kept, d.pager = paginate(c, kept, instancesPerPage)
	hour := readLastHour(c, d.Name, "")
	d.Strip = hour.strip(checks, nil)
	for _, i := range kept {
		row := instanceOf(i, checksShown, outputShort, false)
		hour.addStrips(row.Checks)
		d.Rows = append(d.Rows, servedRow{row, i.DrainedBy(drains...)})
	}
}

type instanceData struct {
	instanceRow
	Maintenance *maintenance
	Drained     bool
}

// instance loads the detail page of a service instance.
func instance(c *call, pg *page, name string) error {
	node, id := c.part(3), c.part(4)
	pg.Title, pg.template, pg.samePath = id, "instance", c.at[:2]
	out, err := readLive(c, pg, rpc.HealthService, &rpc.ServiceRequest{ReadOptions: c.options(), Service: name})
	if err != nil {
		return err
	}
	for _, i := range out.Instances {
		if strings.EqualFold(i.Node.Name, node) && i.Service.ID == id {
			drained := i.DrainedBy(readDrains(c, pg, name, nil).inEffect(c, pg)...)
			d := instanceData{instanceOf(i, c.limit(2*checksShown), outputLong, true), c.maintenanceOf(i.Node, i.Service, i.Checks), drained}
			pg.Data = d
			readLastHour(c, name, node).addStrips(d.Checks)
			readTimes(c, pg, i.Service.CreateIndex, i.Service.ModifyIndex)
			return nil
		}
	}
	return missing("This instance of " + name + " is not registered.")
}
