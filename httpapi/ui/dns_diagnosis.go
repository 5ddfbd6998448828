package ui

import (
	"net/url"
	"strings"

	"consul.internal/acl"
	"consul.internal/dnsserver"
	"consul.internal/dnsserver/authdns"
	dnsnames "consul.internal/httpapi/dns"
)

// warningsShown limits how many warnings of an explanation the page shows. The CLI shows all of them.
const warningsShown = 8

// diagnosis is a verdict with the page's links.
type diagnosis struct {
	State, Title string
	Lines        []string
	Near, Links  []pair // link texts with their URLs
}

func (c *call) diagnose(pg *page, e *dnsserver.Explanation) diagnosis {
	v := dnsnames.Diagnose(c.r, c.Base, e, c.dc)
	d := diagnosis{State: v.State, Title: v.Title}
	for _, text := range e.Warnings[:min(len(e.Warnings), warningsShown)] {
		v.Lines = append(v.Lines, "Warning: "+text+".")
	}
	for _, line := range v.Lines {
		d.Lines = append(d.Lines, shorten(plainText(line), 2*outputShort))
	}
	for _, name := range v.Near {
		d.Near = append(d.Near, pair{name, c.explainLink(name, e.Type)})
	}
	switch {
	case v.Next == dnsnames.SeeZone:
		d.Links = []pair{{"Open the DNS zone", c.link(c.dc, "zones", e.Steps[len(e.Steps)-1].Zone)}}
	case v.Next == dnsnames.SeeDatacenters:
		d.Links = []pair{{"Show the datacenters", c.link(c.dc, "datacenters")}}
	case v.Next == dnsnames.SeeUpstreams:
		d.Links = []pair{{"Show the upstream servers", c.link(c.dc, "dns") + "#upstreams"}}
	case v.Next == dnsnames.AddRecord && c.allowed(acl.DNSZone, e.Record.Zone, acl.Write):
		add := url.Values{"new": {""}, "name": {strings.TrimSuffix(e.Name, ".")}}
		d.Links = []pair{{"Add a record", c.link(c.dc, "zones", e.Record.Zone) + "?" + add.Encode()}}
	}
	if e.Kind == authdns.Service.String() && len(e.Instances) > 0 {
		d.Links = append(d.Links, pair{"Open the service", c.link(dnsnames.DatacenterOf(e, c.dc), "services", e.Label)})
	}
	if e.Records == 0 && len(e.Instances) == 0 {
		pg.interval = trafficInterval // update less often, because each rendering fetches a list of names
	}
	return d
}
