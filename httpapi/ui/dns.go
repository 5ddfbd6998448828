package ui

import (
	"cmp"
	"net/url"
	"slices"
	"strings"
	"time"

	"consul.internal/acl"
	"consul.internal/dnsserver"
	dnsnames "consul.internal/httpapi/dns"
)

type namesData struct {
	Name, Type string
	Types      []choice
	Off        bool
	*dnsserver.Explanation
	More      int // number of instances that are not shown
	Diagnosis diagnosis
	Traffic   *queryTraffic // set if Name is empty and the token has agent:read
	Upstreams upstreamList  // set together with Traffic
}

// explainInterval is how often the explanation is updated.
const explainInterval = time.Second

// names loads the DNS page. The page explains the answer for ?name, or shows the agent's DNS traffic if no name is given.
func names(c *call, pg *page) error {
	pg.Title = "DNS"
	d := &namesData{Name: strings.TrimSpace(c.q.Get("name")), Type: strings.ToUpper(cmp.Or(c.q.Get("type"), "A")), Off: c.DNS == nil}
	pg.Data, pg.interval = d, explainInterval
	pg.anyOrder = true // recursors return records in random order
	types := []string{"A", "AAAA", "SRV", "TXT", "ANY", "PTR", "CNAME", "MX", "HTTPS", "SOA", "NS"}
	if !slices.Contains(types, d.Type) {
		types = append(types, shorten(d.Type, shortText))
	}
	for _, t := range types {
		d.Types = append(d.Types, choice{t, t, t == d.Type})
	}
	if d.Name == "" || d.Off {
		d.Traffic, d.Upstreams = c.queryTraffic(), c.upstreamList(c.upstreams())
		pg.static, pg.anyOrder, pg.interval = d.Traffic == nil, false, trafficInterval
		return nil
	}
	// Require agent:read, like /v1/internal/dns/explain: the result shows the agent's views.
	if err := c.Need(c.r, acl.Agent, c.Settings().NodeName, acl.Read); err != nil {
		return err
	}
	e, err := dnsnames.ExplainWithHidden(c.r, c.Base, c.DNS, c.completeName(d.Name), d.Type)
	if err != nil {
		return err
	}
	d.Diagnosis = c.diagnose(pg, e)
	if dnsnames.AsksServers(c.Base, e) {
		pg.interval = trafficInterval
	}
	shownPart := *e
	shownPart.Answer = withoutID(shorten(e.Answer, outputLong*2))
	if most := c.limit(itemsPerPage); len(e.Instances) > most {
		shownPart.Instances, d.More = e.Instances[:most], len(e.Instances)-most
	}
	d.Explanation = &shownPart
	return nil
}

// domain returns the agent's DNS domain, without the final dot.
func (c *call) domain() string { return strings.Trim(cmp.Or(c.cfg.Domain, "consul"), ".") }

// completeName expands a name without dots to the DNS name of a service in the page's datacenter.
func (c *call) completeName(name string) string {
	switch {
	case strings.Contains(name, ".") || strings.EqualFold(name, c.domain()):
		return name
	case c.dc == c.Settings().Datacenter:
		return name + ".service." + c.domain()
	}
	return c.dnsName(name, "service")
}

// explainLink returns the URL of the page that explains the DNS answer for name.
func (c *call) explainLink(name, qtype string) string {
	if name = strings.TrimSuffix(name, "."); !strings.Contains(name, ".") {
		name += "." // keep completeName from expanding the name
	}
	return c.link(c.dc, "dns") + "?" + url.Values{"name": {name}, "type": {qtype}}.Encode()
}

// withoutID removes the message ID, which differs in each answer.
func withoutID(answer string) string {
	var out []string
	for line := range strings.Lines(answer) {
		if head, _, ok := strings.Cut(line, ", id: "); ok && strings.HasPrefix(line, ";; opcode") {
			line = head + "\n"
		}
		out = append(out, line)
	}
	return strings.TrimSpace(strings.Join(out, ""))
}
