package ui

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"consul.internal/acl"
	"consul.internal/dnsserver"
	"consul.internal/dnsserver/authdns"
	"consul.internal/dnsserver/recurse"
	"consul.internal/internal/hclconf"
	"consul.internal/model/catalog"
	"consul.internal/model/dnszone"
	"consul.internal/rpc"
)

const (
	// nearNames is how many similar names a diagnosis suggests.
	nearNames = 3
	// warningsShown limits how many warnings of an explanation the page shows. The CLI shows all of them.
	warningsShown = 8
	// nearTimeout bounds the RPCs that look for similar names. If no server answers in time, the diagnosis has no suggestions.
	nearTimeout = time.Second
)

// diagnosis says in plain words whether a name resolves, and why not.
type diagnosis struct {
	State, Title string
	Lines        []string
	Near, Links  []pair // link texts with their URLs
}

func (d *diagnosis) say(format string, args ...any) {
	d.Lines = append(d.Lines, shorten(fmt.Sprintf(format, args...), 2*outputShort))
}

// diagnose summarizes a DNS explanation. It looks up similar names to suggest, using the request's token.
func (c *call) diagnose(pg *page, e *dnsserver.Explanation) diagnosis {
	ctx, cancel := context.WithTimeout(c.r.Context(), nearTimeout)
	defer cancel()
	c = c.with(ctx)
	d := diagnosis{State: "warning", Title: "No such name"}
	var last dnsserver.ExplainedStep // the resolution step that determined the answer
	if len(e.Steps) > 0 {
		last = e.Steps[len(e.Steps)-1]
	}
	switch {
	case e.Status == "NOERROR" && e.Records > 0:
		d.State, d.Title = "passing", "The name resolves"
		if e.Stale {
			d.State, d.Title = "warning", "The name resolves, but the answer is stale"
			d.say("This is the last known answer, because the agent gets no current data for the name. It may be outdated.")
		}
	case last.Asked():
		c.diagnoseUpstream(&d, e, last)
	case e.Status == "REFUSED" && e.KnownZone != "":
		d.Title = "This client may not use other servers"
		d.say("Other servers answer this name. The agent asks them only for the clients in dns_config.recursion_allow.")
	case last.Source == dnszone.FromSecondary && e.Status == "SERVFAIL":
		d.State, d.Title = "critical", "The secondary zone cannot answer"
		d.say("%s", cmp.Or(e.Note, "The agent has no usable copy of "+last.Zone+". The zone's page says whether its primary has answered."))
		d.Links = append(d.Links, pair{"Open the zone", c.link(c.dc, "zones", last.Zone)})
	case len(e.Steps) > 1 && e.Status != "SERVFAIL":
		d.Title = "The name leads to one that does not exist"
		d.say("Its CNAME records end at %s, for which the %s has no answer.", last.Name, last.Who())
	case e.Status == "SERVFAIL":
		d.State, d.Title = "critical", "The agent cannot look up the name"
		d.say("%s", cmp.Or(e.Note, "No server of "+cmp.Or(e.Datacenter, c.dc)+" has answered in time, and the agent has no last known answer."))
		d.Links = append(d.Links, pair{"Show the datacenters", c.link(c.dc, "datacenters")})
	case e.Record != nil && e.Record.Match == "missing":
		d.Title = "No such record"
		d.say("The DNS zone %s has no record with this name.", e.Record.Zone)
		if last.Source == dnszone.FromSecondary {
			d.say("The zone is a read-only copy, so add the record at its primary.")
		} else if c.allowed(acl.DNSZone, e.Record.Zone, acl.Write) {
			add := url.Values{"new": {""}, "name": {strings.TrimSuffix(e.Name, ".")}}
			d.Links = append(d.Links, pair{"Add a record", c.link(c.dc, "zones", e.Record.Zone) + "?" + add.Encode()})
		}
	case len(e.Instances) > 0:
		diagnoseInstances(&d, e)
	case e.Status == "NOERROR" && (e.Record == nil || e.Label == ""):
		d.Title = "The name has no " + e.Type + " record"
		d.say("The name exists, but has records of other types only, or names below it.")
		if e.Kind == authdns.Empty.String() {
			c.offerServices(&d, e)
		}
	case e.Label != "":
		c.diagnoseAbsent(&d, e)
	case e.Kind == authdns.Outside.String():
		d.Title = "The name is outside this agent's domain"
		d.say("The agent answers for %s and for your DNS zones. It has no recursors that this client may use.", c.domain())
		c.offerServices(&d, e)
	case e.Kind == authdns.Reverse.String():
		d.say("No node or service has this address.")
	default:
		d.say("The name of a service has the form NAME.service.%s, and that of a node NAME.node.%[1]s.", c.domain())
		c.offerServices(&d, e)
	}
	if len(e.Warnings) > 0 && d.State == "passing" {
		d.State = "warning"
	}
	for _, text := range e.Warnings[:min(len(e.Warnings), warningsShown)] {
		d.say("Warning: %s.", text)
	}
	if dc := c.datacenterOf(e); e.Kind == authdns.Service.String() && len(e.Instances) > 0 {
		d.Links = append(d.Links, pair{"Open the service", c.link(dc, "services", e.Label)})
	}
	if e.Records == 0 && len(e.Instances) == 0 {
		pg.interval = trafficInterval // update less often, because each rendering fetches a list of names
	}
	return d
}

// diagnoseUpstream diagnoses a name for which the upstream DNS servers returned no record.
func (c *call) diagnoseUpstream(d *diagnosis, e *dnsserver.Explanation, last dnsserver.ExplainedStep) {
	who := "recursors"
	switch last.Source {
	case dnszone.FromForwarded, dnszone.FromDelegation:
		who = "servers of " + last.Zone
	default:
		c.offerServices(d, e)
	}
	switch {
	case last.Error != "":
		d.State, d.Title = "critical", "The "+who+" do not answer"
		d.say("The agent has asked for %s, and has no last known answer: %s.", last.Name, last.Error)
		d.Links = append(d.Links, pair{"Show the upstream servers", c.link(c.dc, "dns") + "#upstreams"})
	case e.Status == "SERVFAIL":
		d.State, d.Title = "critical", "The agent cannot look up the name"
		d.say("%s", cmp.Or(e.Note, "The "+who+" have answered, but the agent could not follow the name to its end."))
	case last.Status == "NOERROR" && e.Status != "NOERROR": // a later step failed, but ACLs hide it
		d.Title = "The name leads to one that does not exist"
	default:
		d.Title = "The " + who + " have no answer"
		d.say("The agent does not hold %s, and has asked the %s.", last.Name, who)
	}
	if last.Cache == recurse.CacheHit.String() {
		d.say("This answer is from the cache, and expires in %d s. The command consul dns flush drops it.", last.Left)
	}
}

// datacenterOf returns the datacenter whose catalog is read for a name.
func (c *call) datacenterOf(e *dnsserver.Explanation) string {
	if e.Label == "" || e.Datacenter == "" || e.Datacenter == "any" || e.Datacenter == "all" {
		return c.dc
	}
	return e.Datacenter
}

// diagnoseInstances says why none of a name's instances is in the answer.
func diagnoseInstances(d *diagnosis, e *dnsserver.Explanation) {
	d.State, d.Title = "critical", "No healthy instance"
	reasons := map[string]int{}
	var order []string
	for _, i := range e.Instances {
		if i.Status != string(catalog.Critical) {
			d.State, d.Title = "warning", "No instance is in the answer"
		}
		if reasons[i.Reason]++; reasons[i.Reason] == 1 {
			order = append(order, i.Reason)
		}
	}
	if !slices.ContainsFunc(e.Instances, func(i dnsserver.ExplainedInstance) bool { return !i.Maintenance }) {
		d.State, d.Title = "maintenance", "All instances are in maintenance"
		d.say("The name resolves again when the maintenance of an instance ends, if its checks pass.")
		return
	}
	for _, reason := range order[:min(len(order), nearNames)] {
		d.say("The answer leaves out %d of %s: %s.", reasons[reason], count(len(e.Instances), "instance"), reason)
	}
	if len(order) > nearNames {
		d.say("The table below has the other reasons.")
	}
}

// diagnoseAbsent diagnoses the name of a service, node or prepared query that matched nothing.
func (c *call) diagnoseAbsent(d *diagnosis, e *dnsserver.Explanation) {
	dc := c.datacenterOf(e)
	if e.Record != nil {
		d.say("The name is an ALIAS of the %s %s.", e.Kind, e.Label)
	}
	in := &rpc.DatacentersRequest{ReadOptions: c.options()}
	in.Datacenter = ""
	if all, err := rpc.Call(c.r.Context(), c.Caller, rpc.CatalogDatacenters, in); err == nil && !slices.Contains(all.Datacenters, dc) {
		d.Title = "No such datacenter"
		d.say("This agent knows no datacenter named %s.", dc)
		c.offerInstead(d, e, dc, nearest(dc, slices.Sorted(slices.Values(all.Datacenters))))
		return
	}
	noun, resource := "service", acl.Service
	switch e.Kind {
	case authdns.Node.String():
		noun, resource = "node", acl.Node
	case authdns.Query.String():
		noun, resource = "prepared query", acl.Query
	}
	names, err := c.namesOf(resource, dc)
	switch {
	case len(e.Targets) > 0 || e.Steering != nil:
		d.State, d.Title = "critical", "No healthy instance"
		d.say("The name leads to other services or datacenters, and none of them has an instance to answer with.")
	case err != nil:
		d.say("The agent knows no %s named %s in %s. The servers could not be asked for similar names.", noun, e.Label, dc)
	case slices.Contains(names, e.Label) && resource == acl.Node:
		d.Title = "DNS does not see the node"
		d.say("The node %s exists. The DNS token of this agent may not read it, or the agent has not heard of it yet.", e.Label)
	case slices.Contains(names, e.Label):
		d.Title = "No instance is in the answer"
		d.say("The %s %s exists in %s, but DNS sees no instance for this name.", noun, e.Label, dc)
	case resource == acl.Service && slices.Contains(names, e.Tag+"."+e.Label):
		d.Title = "DNS cannot name this service"
		d.say("The service %s.%s exists, but DNS takes the part before the last dot for a tag. Register it under a name without dots.",
			e.Tag, e.Label)
	default:
		d.Title = "No such " + noun
		if !c.allowed(resource, e.Label, acl.Read) {
			noun += " that your token may read"
		}
		d.say("%s has no %s with the name %s.", dc, noun, e.Label)
		c.offerInstead(d, e, e.Label, nearest(e.Label, nameable(resource, names)))
	}
}

// offerInstead suggests variants of the explained name, replacing label with each element of others.
func (c *call) offerInstead(d *diagnosis, e *dnsserver.Explanation, label string, others []string) {
	name := "." + catalog.Fold(e.Name)
	for _, other := range others {
		near := strings.Replace(name, "."+label+".", "."+other+".", 1)
		if near == name { // try the RFC 2782 form, _label
			near = strings.Replace(name, "._"+label+".", "._"+other+".", 1)
		}
		if near = strings.Trim(near, "."); e.Record == nil {
			d.Near = append(d.Near, pair{near, c.explainLink(near, e.Type)})
		} else {
			d.say("Its target may be meant to be %s.", other)
		}
	}
}

// offerServices suggests services whose names resemble the first label of the explained name.
func (c *call) offerServices(d *diagnosis, e *dnsserver.Explanation) {
	names, err := c.namesOf(acl.Service, c.dc)
	if err != nil {
		return
	}
	label, _, _ := strings.Cut(catalog.Fold(e.Name), ".")
	for _, service := range nearest(label, nameable(acl.Service, names)) {
		name := c.completeName(service)
		d.Near = append(d.Near, pair{name, c.explainLink(name, e.Type)})
	}
}

// nameable returns the names that DNS can serve: valid host names, with underscores allowed. A service name must also be a single
// label.
func nameable(what acl.Resource, names []string) []string {
	return slices.DeleteFunc(names, func(n string) bool {
		return !catalog.ValidDNSName(strings.ReplaceAll(n, "_", "x")) || what == acl.Service && strings.Contains(n, ".")
	})
}

// namesOf returns the case-folded, sorted names of the services, nodes or prepared queries that the token may read.
func (c *call) namesOf(what acl.Resource, dc string) (names []string, err error) {
	ctx, opts := c.r.Context(), c.options()
	opts.Datacenter = dc
	switch what {
	case acl.Node:
		out, err := rpc.Call(ctx, c.Caller, rpc.CatalogNodes, &rpc.NodesRequest{ReadOptions: opts})
		if err != nil {
			return nil, err
		}
		for _, n := range out.Nodes {
			names = append(names, catalog.Fold(n.Name))
		}
	case acl.Query:
		out, err := rpc.Call(ctx, c.Caller, rpc.QueryList, &rpc.QueryListRequest{ReadOptions: opts})
		if err != nil {
			return nil, err
		}
		for _, q := range out.Queries {
			names = append(names, catalog.Fold(cmp.Or(q.Name, q.ID)))
		}
	default:
		out, err := rpc.Call(ctx, c.Caller, rpc.CatalogServices, &rpc.ServicesRequest{ReadOptions: opts})
		if err != nil {
			return nil, err
		}
		for name := range out.Services {
			names = append(names, catalog.Fold(name))
		}
	}
	slices.Sort(names)
	return slices.Compact(names), nil
}

// nearest returns the names that a user may have meant by word. Names within a small edit distance come first, followed by names
// that contain word.
func nearest(word string, names []string) (near []string) {
	const maxEdits = 3 // the largest edit distance that hclconf.Nearest accepts
	alike := slices.DeleteFunc(slices.Clone(names), func(n string) bool { return max(len(n)-len(word), len(word)-len(n)) > maxEdits })
	for len(near) < nearNames {
		best := hclconf.Nearest(word, alike)
		if best == "" {
			break
		}
		near = append(near, best)
		alike = slices.DeleteFunc(alike, func(n string) bool { return n == best })
	}
	for _, n := range names {
		if len(near) < nearNames && len(word) >= maxEdits && strings.Contains(n, word) && !slices.Contains(near, n) {
			near = append(near, n)
		}
	}
	return near
}
