package ui

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/model/catalog/summary"
	"consul.internal/model/configentry"
	"consul.internal/model/intention"
	"consul.internal/rpc"
)

// routingEntry describes a service's resolver or splitter.
type routingEntry struct {
	Kind, Title string
	Facts       []pair
}

// loadRouting loads the tab with the traffic policy.
func (d *serviceData) loadRouting(c *call, pg *page, instances []*catalog.Instance) {
	var draft policyFunc
	began := time.Now()
	d.Policy, draft = policyFormOf(c, d.Name)
	pg.waited += time.Since(began)
	d.Flow = flowOf(c, pg, d.Name, instances, draft, besideFlow)
	if d.Drains = readDrains(c, pg, d.Name, instances); d.Drains.MayWrite {
		var zones []string
		for _, i := range instances {
			zones = append(zones, i.Locality().Zone)
		}
		d.Drains.offer(c, zones)
	}
	if e, _ := readEntry(c, c.options(), configentry.KindServiceResolver, d.Name); e != nil && e.Body.ServiceResolver != nil {
		d.Routing = append(d.Routing, routingEntry{e.Kind, "Resolver", resolverFacts(e.Names())})
	}
	if e, _ := readEntry(c, c.options(), configentry.KindServiceSplitter, d.Name); e != nil && e.Body.ServiceSplitter != nil {
		var facts []pair
		for _, s := range e.Body.ServiceSplitter.Splits {
			to := catalog.Target{Service: cmp.Or(s.Service, d.Name), Subset: s.ServiceSubset}
			facts = append(facts, pair{fmt.Sprint(s.Weight, "%"), targetText(to)})
		}
		d.Routing = append(d.Routing, routingEntry{e.Kind, "Splitter, for the mesh only", facts})
	}
	for i, r := range d.Routing {
		if most := c.limit(metaShown); len(r.Facts) > most {
			d.Routing[i].Facts = append(r.Facts[:most], pair{"…", fmt.Sprintf("and %d more", len(r.Facts)-most)})
		}
	}
}

func targetText(t catalog.Target) string {
	name := strings.Trim(t.Service+"/"+t.Subset, "/")
	return strings.TrimPrefix(strings.TrimSuffix(name+" in "+t.Datacenter, " in "), " in ")
}

func resolverFacts(r *catalog.Resolver) (facts []pair) {
	if r == nil {
		return nil
	}
	if r.Redirect != nil {
		facts = append(facts, pair{"Redirect", targetText(*r.Redirect)})
	}
	if r.DefaultSubset != "" {
		facts = append(facts, pair{"Default subset", r.DefaultSubset})
	}
	for _, name := range slices.Sorted(maps.Keys(r.Subsets)) {
		facts = append(facts, pair{"Subset " + name, cmp.Or(r.Subsets[name].Filter, "all instances")})
	}
	for _, name := range slices.Sorted(maps.Keys(r.Failover)) {
		var targets []string
		for _, t := range r.Failover[name] {
			targets = append(targets, targetText(t))
		}
		facts = append(facts, pair{"Failover of " + name, strings.Join(targets, ", ")})
	}
	return facts
}

// servicePeers holds a service's sidecars, callers, upstreams and intentions. Each list has at most instancesPerPage entries.
type servicePeers struct {
	Sidecars           []*sidecarRow
	Callers, Upstreams peerList
	Intentions         []*intention.Intention
	MoreIntentions     int
	IntentionsHidden   bool
}

// sidecarRow counts, by health, the sidecar proxies or Connect-native instances that share a service name.
type sidecarRow struct {
	Name   string
	Native bool
	Health health
}

type peerList struct {
	Rows []*peerRow
	More bool
}

type peerRow struct {
	connection
	Name  string // name of the other service
	In    string // datacenter of the other service
	Query bool   // the upstream is a prepared query, for which no status is computed
}

// add appends row, unless it is a duplicate or the list is full.
func (l *peerList) add(row peerRow, most int) {
	switch {
	case slices.ContainsFunc(l.Rows, func(r *peerRow) bool { return r.Name == row.Name && r.In == row.In && r.Query == row.Query }):
	case len(l.Rows) < most:
		l.Rows = append(l.Rows, &row)
	default:
		l.More = true
	}
}

// peersOf loads the sidecars, callers, upstreams and intentions of a service.
func peersOf(c *call, pg *page, name string) (*servicePeers, error) {
	p, most := new(servicePeers), c.limit(instancesPerPage)
	endpoints := &rpc.ServiceRequest{ReadOptions: c.options(), Service: name, Connect: true}
	out, err := readLive(c, pg, rpc.HealthService, endpoints)
	if err != nil {
		return nil, err
	}
	for _, i := range out.Instances {
		at := slices.IndexFunc(p.Sidecars, func(s *sidecarRow) bool { return s.Name == i.Service.Name })
		if at < 0 && len(p.Sidecars) < most {
			at, p.Sidecars = len(p.Sidecars), append(p.Sidecars, &sidecarRow{Name: i.Service.Name, Native: i.Service.Connect.Native})
		}
		if at >= 0 {
			p.Sidecars[at].Health.Add(summary.OfInstance(i))
		}
		for _, u := range catalog.Objects(i.Service.Proxy.Upstreams) {
			to := summary.Link{Source: name, Destination: u.Text("DestinationName"), Datacenter: u.Text("Datacenter")}
			p.Upstreams.add(peerRow{
				connection: connection{Link: to, named: to.Datacenter}, Name: to.Destination, In: cmp.Or(to.Datacenter, c.dc),
				Query: u.Text("DestinationType") == "prepared_query",
			}, most)
		}
	}
	links, err := summarize(c, pg, summary.Query{List: summary.Links, Search: name, Size: summary.MaxSize})
	if err != nil {
		return nil, err
	}
	p.Callers.More = links.Matches > len(links.Links)
	for _, l := range links.Links {
		if catalog.EqualFold(l.Destination, name) && catalog.EqualFold(cmp.Or(l.Datacenter, c.dc), c.dc) {
			p.Callers.add(peerRow{connection: connection{Link: l, named: l.Datacenter}, Name: l.Source, In: c.dc}, most)
		}
	}
	in := &rpc.IntentionListRequest{ReadOptions: c.options(), Sources: []string{name}, Destinations: []string{name}}
	if all, err := readLive(c, pg, rpc.IntentionList, in); err == nil {
		p.Intentions = all.Intentions[:min(len(all.Intentions), most)]
		p.MoreIntentions = len(all.Intentions) - len(p.Intentions)
	} else {
		p.IntentionsHidden = true
	}
	var rows []*connection
	for _, row := range slices.Concat(p.Callers.Rows, p.Upstreams.Rows) {
		if !row.Query {
			rows = append(rows, &row.connection)
		}
	}
	judgeAll(c, pg, rows)
	pg.interval = datacentersInterval
	return p, nil
}

// serviceThere is the health of a service in one datacenter.
type serviceThere struct {
	Datacenter     string
	Health         health
	Silent, Denied bool
}

// healthThere counts the instances of a service in c.dc.
func healthThere(c *call, service string) serviceThere {
	row := serviceThere{Datacenter: c.dc}
	in := &rpc.ServiceRequest{ReadOptions: c.options(), Service: service}
	out, err := rpc.Call(c.r.Context(), c.Caller, rpc.HealthService, in)
	if err == nil {
		for _, i := range out.Instances {
			row.Health.Add(summary.OfInstance(i))
		}
	}
	row.Denied = fault.Of(err) == fault.Denied || (err == nil && out.Filtered && len(out.Instances) == 0)
	row.Silent = err != nil && !row.Denied
	return row
}

// loadElsewhere loads the service's health in the other datacenters. It queries the datacenters on the current page concurrently,
// and waits at most asideTimeout.
func (d *serviceData) loadElsewhere(c *call, pg *page) {
	names := slices.DeleteFunc(c.datacenters(c), func(dc string) bool { return dc == c.dc })
	slices.SortStableFunc(names, func(a, b string) int { return cmp.Compare(summary.Natural(a), summary.Natural(b)) })
	names, d.pager = paginate(c, names, instancesPerPage)
	began := time.Now()
	ctx, cancel := rpc.WithTimeout(c.r.Context(), asideTimeout)
	defer cancel()
	d.Elsewhere = make([]serviceThere, len(names))
	var wg sync.WaitGroup
	for n, dc := range names {
		wg.Go(func() { d.Elsewhere[n] = healthThere(c.with(ctx).in(dc), d.Name) })
	}
	wg.Wait()
	pg.interval, pg.waited = datacentersInterval, time.Since(began)
}
