package ui

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"consul.internal/httpapi/metricsproxy"
	"consul.internal/model/catalog"
	"consul.internal/rpc"
)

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
