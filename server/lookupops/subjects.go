package lookupops

import (
	"cmp"
	"slices"
	"strings"

	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/model/dnszone"
	"consul.internal/model/lookups"
)

// subject is one name of a report.
type subject struct {
	text   string
	names  []lookups.Name // all that the text may mean; one without a datacenter means each
	exists bool
}

// subjects returns the names of the request, or all names that may be unasked.
func (w *survey) subjects() (all []subject, err error) {
	if in := w.request.In; in != "" && !slices.Contains(w.datacenters, in) {
		return nil, fault.Newf(fault.Invalid, "no datacenter %.100q is known here: \"consul catalog datacenters\" lists the known ones", in)
	}
	if w.request.Unasked {
		return w.allSubjects()
	}
	existing := w.existing()
	for _, text := range w.request.Names {
		s := subject{text: text}
		for i, n := range w.meanings(text) {
			switch err := w.need(n); {
			case i > 0 && !existing[n]:
			case err == nil:
				s.names, s.exists = append(s.names, n), s.exists || existing[n] || n.IsListing()
			case i == 0:
				return nil, err
			}
		}
		all = append(all, s)
	}
	return all, nil
}

// existing returns the known names, both with and without their datacenter.
func (w *survey) existing() map[lookups.Name]bool {
	all := map[lookups.Name]bool{}
	for dc, site := range w.sites {
		for _, n := range site.Names {
			all[n.In("")], all[n.In(dc)] = true, true
		}
	}
	for _, z := range w.zones {
		for s := range z.All() {
			all[lookups.Name{Kind: lookups.Record, Label: s.Name}] = z.Settings.Type() != dnszone.Forwarded
		}
	}
	return all
}

// meanings returns what a text may mean, the likeliest first. The agent's domain is optional, and so is ".service".
func (w *survey) meanings(text string) []lookups.Name {
	all := w.parse(text)
	if short := w.parse(strings.TrimSuffix(text, ".") + "." + w.domain); all == nil && len(short) > 0 && short[0].Kind != lookups.Record {
		all = short
	}
	if len(all) == 0 || all[0].Kind == lookups.Record { // the name of a service may contain dots
		all = append(all, lookups.NameOf(lookups.Service, "", text))
	} else if dotted, _, ok := strings.Cut(catalog.Fold(text), ".service"); ok && dotted != all[0].Label {
		all = append(all, lookups.NameOf(lookups.Service, all[0].Datacenter, dotted))
	}
	for i, n := range all {
		switch {
		case n.Datacenter == lookups.Any:
			all[i].Datacenter = ""
		case n.Kind != lookups.Record:
			all[i].Datacenter = cmp.Or(n.Datacenter, w.request.In)
		}
	}
	switch first := all[0]; {
	case first.Kind == lookups.Query:
		all = append(all, w.queriesFor(first)...)
	case first.Kind == lookups.Record && w.zones[first.Label] != nil && !w.request.Brief:
		all = append(all, ownersOf(w.zones[first.Label])...)
	}
	return all
}

// queriesFor returns the templates that may answer a query name, and the local query with that ID.
func (w *survey) queriesFor(n lookups.Name) (all []lookups.Name) {
	for dc, site := range w.sites {
		if cmp.Or(n.Datacenter, dc) != dc || slices.Contains(site.Names, n.In("")) {
			continue
		}
		for _, label := range site.TemplatesFor(n.Label) {
			all = append(all, lookups.Name{Kind: lookups.Query, Datacenter: dc, Label: label})
		}
	}
	if _, q := w.state.Queries().Get(nil, n.Label); q != nil {
		all = append(all, lookups.NameOf(lookups.Query, w.datacenter, lookups.QueryLabel(q)))
	}
	return all
}

// allSubjects returns the records of the request's zone. Without one, it returns all services and queries, and all records too unless
// the request names a datacenter.
func (w *survey) allSubjects() (all []subject, err error) {
	var found []lookups.Name
	if w.request.Zone != "" {
		if found, err = w.ownersIn(w.request.Zone); err != nil {
			return nil, err
		}
	} else {
		found = w.allNames()
	}
	seen := map[lookups.Name]bool{}
	for _, n := range found {
		if !seen[n] {
			seen[n], all = true, append(all, subject{n.TextAt(n.Datacenter), []lookups.Name{n}, true})
		}
	}
	slices.SortFunc(all, func(a, b subject) int { return strings.Compare(a.text, b.text) })
	return all, nil
}

func (w *survey) ownersIn(zone string) ([]lookups.Name, error) {
	apex, err := dnszone.ParseZoneName(zone)
	if err == nil {
		err = w.v.Need(acl.DNSZone, dnszone.Display(apex), acl.Read)
	}
	switch z := w.zones[apex]; {
	case err != nil:
		return nil, err
	case z == nil:
		return nil, fault.Newf(fault.Invalid, "DNS zone %s does not exist: \"consul dns zone list\" shows the zones", dnszone.Display(apex))
	case z.Settings.Type() == dnszone.Forwarded:
		return nil, fault.Newf(fault.Invalid, "DNS zone %s is forwarded, so its lookups are not recorded", dnszone.Display(apex))
	default:
		return ownersOf(z), nil
	}
}

func (w *survey) allNames() (all []lookups.Name) {
	in := w.request.In
	for dc, site := range w.sites {
		if cmp.Or(in, dc) != dc {
			continue
		}
		if site.Hidden {
			w.gaps = append(w.gaps, lookups.Gap{Datacenter: dc, Cause: lookups.Hidden})
		}
		for _, n := range site.Names {
			if n.Kind == lookups.Query || (n.Kind == lookups.Service && n.Label != catalog.ServiceConsul) {
				all = append(all, n.In(in))
			}
		}
	}
	for _, z := range w.zones {
		if in == "" && w.v.QuotesZone(z.Name) {
			all = append(all, ownersOf(z)...)
		}
	}
	return all
}
