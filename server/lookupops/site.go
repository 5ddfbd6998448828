package lookupops

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"consul.internal/model/catalog"
	"consul.internal/model/configentry"
	"consul.internal/model/definition"
	"consul.internal/model/lookups"
	"consul.internal/model/query"
)

// site builds the lookups.Site of this datacenter.
type site struct {
	*names
	out   lookups.Site
	links map[lookups.Link]bool
}

// describe leaves out the links of the zones with the given fingerprints.
func (n *names) describe(period time.Duration, knownZones []uint64) *lookups.Site {
	s := &site{names: n, links: map[lookups.Link]bool{}}
	s.addCatalog()
	s.addRules()
	s.addQueries()
	for _, z := range n.zones {
		s.addZone(z, slices.Contains(knownZones, z.Sum()))
	}
	s.addHistory(time.Now().Add(-period))
	s.out.Links = slices.Collect(maps.Keys(s.links))
	return &s.out
}

func (s *site) own(kind lookups.Kind, label string) lookups.Name {
	return lookups.NameOf(kind, s.datacenter, label)
}

func (s *site) addName(n lookups.Name, readable bool) {
	if readable {
		s.out.Names = append(s.out.Names, n.In(""))
	} else if n.Kind != lookups.Node {
		s.out.Hidden = true
	}
}

// add adds a link. If the token may not read its origin, it learns only that there is one.
func (s *site) add(l lookups.Link, readable bool) {
	if !readable {
		l = lookups.Link{To: l.To, Doubt: lookups.Hidden, Note: s.datacenter}
	}
	if l.From != l.To && (readable || s.need(l.To) == nil) {
		s.links[l] = true
	}
}

// addCatalog reads all names of nodes and services, but only those instances that can add a link.
func (s *site) addCatalog() {
	hidden := map[string]bool{} // folded names of the services that the token may not read
	_, services := s.state.Services(nil)
	for _, service := range slices.AppendSeq(s.state.KeptNames(), maps.Keys(services)) {
		readable := s.v.QuotesService(service)
		s.addName(s.own(lookups.Service, service), readable)
		if !readable {
			hidden[catalog.Fold(service)] = true
		}
	}
	reads := func(service *catalog.Service) bool {
		return !hidden[catalog.Fold(service.Name)] && s.v.QuotesService(service.Name)
	}
	_, nodes := s.state.Nodes(nil)
	for _, node := range nodes {
		name, readable := s.own(lookups.Node, node.Name), s.v.Node(node)
		s.addName(name, readable)
		s.addHosts(name, readable, node.HostNames())
		for service := range s.state.ServicesOn(node.Name) {
			s.add(lookups.Link{To: name, Note: "the SRV records of its services"}, readable && reads(service))
			if len(hidden) == 0 {
				break // the other services add the same link
			}
		}
	}
	for i := range s.state.InstancesWithHostNames() {
		s.addHosts(s.own(lookups.Service, i.Service.Name), reads(i.Service), i.HostNames())
	}
	for service := range s.state.MeshEndpoints() {
		s.addProxy(s.own(lookups.Service, service.Name), reads(service), &service.Proxy)
	}
}

// addHosts adds the links of addresses that are host names. A client of any datacenter may resolve them.
func (s *site) addHosts(from lookups.Name, readable bool, hostNames []string) {
	for _, address := range hostNames {
		for _, to := range s.follow(address) {
			note := "the address of " + from.TextAt("")
			s.add(lookups.Link{From: from, To: to.In(cmp.Or(to.Datacenter, lookups.Any)), Note: note}, readable)
		}
	}
}

func (s *site) addProxy(name lookups.Name, readable bool, p *catalog.Proxy) {
	service := p.DestinationServiceName
	if service == "" {
		return
	}
	s.add(lookups.Link{From: s.own(lookups.Service, service), To: name, Note: "the mesh service " + service}, s.v.QuotesService(service))
	for _, u := range definition.Upstreams(p) {
		to := lookups.NameOf(lookups.Service, cmp.Or(u.Datacenter, s.datacenter), u.Name)
		if u.Type == "prepared_query" {
			to.Kind = lookups.Query
			s.addSpelling(to.Label)
		}
		s.add(lookups.Link{To: to, Note: fmt.Sprintf("an upstream of %s (%s)", service, s.datacenter)}, readable)
	}
}

// addRules adds the redirects, splits and failover targets of the config entries.
func (s *site) addRules() {
	entries := s.state.ConfigEntries().Set()
	for _, kind := range []string{configentry.KindServiceResolver, configentry.KindServiceSplitter, configentry.KindTrafficPolicy} {
		for e := range entries.List(kind) {
			from, readable, note := s.own(lookups.Service, e.Name), true, ""
			if e.Name != catalog.AllServices {
				readable, note = s.v.QuotesService(e.Name), kind+" "+e.Name
				s.addName(from, readable)
			}
			for _, t := range targetsOf(e) {
				to := lookups.NameOf(lookups.Service, cmp.Or(t.Datacenter, s.datacenter), cmp.Or(t.Service, e.Name))
				s.add(lookups.Link{From: from, To: to, Note: note}, readable)
			}
		}
	}
}

func targetsOf(e *configentry.Entry) (all []catalog.Target) {
	switch e.Kind {
	case configentry.KindServiceResolver:
		return e.Names().Targets()
	case configentry.KindServiceSplitter:
		for _, split := range e.Body.ServiceSplitter.Splits {
			all = append(all, catalog.Target{Service: split.Service})
		}
		return all
	}
	p := configentry.EffectivePolicy(e.Name, e, nil)
	if p == nil {
		return nil
	}
	for _, dc := range p.Failover {
		if dc == catalog.Nearest {
			dc = lookups.Any
		}
		all = append(all, catalog.Target{Datacenter: dc})
	}
	return append(all, (&catalog.Resolver{Policy: p}).Targets()...)
}

func (s *site) addQueries() {
	_, all := s.state.Queries().List(nil)
	for _, q := range all {
		from, readable := s.own(lookups.Query, lookups.QueryLabel(q)), s.v.Listed(q)
		if s.addName(from, readable); readable && q.IsTemplate() {
			s.out.Templates = append(s.out.Templates, from.Label)
		}
		s.addSpelling(q.ID)
		service, note := q.Service.Service, from.TextAt("")
		if q.IsTemplate() && strings.Contains(service, "${") {
			from.Label, service, note = catalog.Fold(q.Name), lookups.Any, ""
		}
		for _, dc := range append(failoverOf(q), s.datacenter) {
			s.add(lookups.Link{From: from, To: lookups.NameOf(lookups.Service, dc, service), Note: note}, readable)
		}
	}
}

func failoverOf(q *query.Query) []string {
	f := &q.Service.Failover
	all := slices.Clone(f.Datacenters)
	for _, t := range f.Targets {
		all = append(all, t.Datacenter)
	}
	if f.NearestN > 0 || strings.Contains(strings.Join(all, ""), "${") {
		return []string{lookups.Any}
	}
	return all
}

// catalogForm matches the part of a name up to its keyword.
var catalogForm = regexp.MustCompile(`(?i)^.+\.(service|node|query|connect|virtual)\.`)

// follow is like parse for a name that something here refers to. Other agents may have another domain or alt_domain, so it takes a name
// with a keyword in any domain for one of the catalog too.
func (s *site) follow(text string) []lookups.Name {
	all := s.parse(text)
	if form := catalogForm.FindString(text); form != "" && (all == nil || all[0].Kind == lookups.Record) {
		for _, n := range s.parse(form + s.domain) {
			all = append(all, n.In(lookups.Any))
		}
	}
	for _, n := range all {
		if n.Kind == lookups.Query {
			s.addSpelling(n.Label)
		}
	}
	return all
}

// addSpelling links a query's ID, or a name that a template matches, to the names under which its lookups are recorded.
func (s *site) addSpelling(label string) {
	_, q, _ := s.state.Queries().Find(nil, label)
	if q == nil {
		return
	}
	from, readable := s.own(lookups.Query, label), s.v.Listed(q)
	if readable { // a hidden query has its own link
		s.add(lookups.Link{From: from, To: s.own(lookups.Query, lookups.QueryLabel(q))}, true)
	}
	if !readable || !q.IsTemplate() {
		return
	}
	if rendered, err := q.Render(query.TemplateInput{Name: label}); err == nil {
		s.add(lookups.Link{From: from, To: s.own(lookups.Query, q.Name+rendered.Service.Service)}, true)
	}
}
