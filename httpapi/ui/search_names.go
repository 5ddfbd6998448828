package ui

import (
	"cmp"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"consul.internal/dnsserver/authdns"
	"consul.internal/internal/fault"
	"consul.internal/model/catalog/summary"
	"consul.internal/model/dnszone"
	"consul.internal/rpc"
)

const (
	// A search queries up to remoteSearches of the nearest datacenters concurrently, and waits at most remoteSearchTime.
	remoteSearches   = 32
	remoteSearchTime = 500 * time.Millisecond
	// A search reads at most searchedZones DNS zones in full, with searchedRecords records in total.
	searchedZones   = 8
	searchedRecords = 5000
)

// catalogName parses the search term q as the DNS name of a service, node or prepared query. q may omit the agent's domain.
func (c *call) catalogName(q string) (n authdns.Name, ok bool) {
	parser, ok := c.DNS.(interface{ Parse(string) authdns.Name })
	if _, err := dnszone.ParseName(q); !ok || err != nil {
		return n, false
	}
	if n = parser.Parse(q); n.Kind == authdns.Outside {
		n = parser.Parse(strings.TrimSuffix(q, ".") + "." + c.domain())
	}
	return n, n.Label != ""
}

// findRecords searches the DNS zones. In small zones, q may match any part of a record's name or value. In zones beyond the search
// limits, only a complete name matches.
func (c *call) findRecords(q string) (hitGroup, error) {
	g := hitGroup{Title: "DNS zones and records"}
	list, err := rpc.Call(c.r.Context(), c.Caller, rpc.ZoneList, &rpc.ZoneListRequest{ReadOptions: c.options(), KnowsTypes: true})
	if err != nil {
		return g, err
	}
	name, _ := dnszone.ParseName(q) // on error name is "", which is in no zone
	add := func(h hit) {
		if g.Matches++; h.is(q) {
			g.Hits = slices.Insert(g.Hits, 0, h)
		} else {
			g.Hits = append(g.Hits, h)
		}
		g.Hits = g.Hits[:min(len(g.Hits), c.limit(hitsPerKind))]
	}
	// Sort the zones that contain name first, because the search limits may exclude zones at the end.
	slices.SortStableFunc(list.Zones, func(a, b dnszone.Info) int {
		return cmp.Or(boolFirst(dnszone.Within(name, a.Name), dnszone.Within(name, b.Name)), a.Records-b.Records)
	})
	var zones, records, skipped int
	for _, z := range list.Zones {
		shown, whole := dnszone.Display(z.Name), zones < searchedZones && records+z.Records <= searchedRecords
		if matches(q, z.Name) {
			add(hit{Name: shown, Note: "DNS zone with " + count(z.Records, "record"), Link: c.link(c.dc, "zones", shown)})
		}
		var sets []*dnszone.Set
		if whole {
			zones, records = zones+1, records+z.Records
			if all, err := c.fetchZone(z.Name, nil); err == nil {
				sets = matchingSets(all.Sorted(), q)
				sets = append(sets, wildcardFor(all, name, c.dc)...)
			}
		} else if skipped++; dnszone.Within(name, z.Name) {
			in := &rpc.ZoneRecordsRequest{ReadOptions: c.options(), Zone: z.Name, Name: name, KnowsTypes: true}
			if out, err := rpc.Call(c.r.Context(), c.Caller, rpc.ZoneRecords, in); err == nil {
				sets = out.Sets
			}
		}
		for _, s := range sets {
			if owner := dnszone.Display(s.Name); !s.Generated {
				link := listLink(c.link(c.dc, "zones", shown), owner)
				add(hit{Name: owner, Note: s.Type.String() + " " + strings.Join(few(s.Texts()).First, ", "), Link: link})
			}
		}
	}
	if skipped > 0 {
		g.Gap = "In " + count(skipped, "DNS zone") + ", this search finds whole names only. The page of a zone searches all its records."
	}
	return g, nil
}

// wildcardFor returns the wildcard record sets that match name, or nil if no wildcard applies.
func wildcardFor(z *dnszone.Zone, name, dc string) []*dnszone.Set {
	if !dnszone.Within(name, z.Name) {
		return nil
	}
	if m := z.Find(name, dc); m.Outcome == dnszone.Wildcard {
		return m.Sets
	}
	return nil
}

// findElsewhere searches the services of the other datacenters. Results from the preferred datacenter come first.
func (c *call) findElsewhere(q, preferred string) (hitGroup, error) {
	g := hitGroup{Title: "Services in other datacenters"}
	ctx, cancel := rpc.WithTimeout(c.r.Context(), remoteSearchTime)
	defer cancel()
	in := &rpc.DatacentersRequest{ReadOptions: c.options()}
	in.Datacenter = ""
	known, err := rpc.Call(ctx, c.Caller, rpc.CatalogDatacenters, in) // nearest first
	if err != nil {
		return g, err
	}
	others := slices.DeleteFunc(slices.Clone(known.Datacenters), func(dc string) bool { return dc == c.dc })
	slices.SortStableFunc(others, func(a, b string) int { return boolFirst(a == preferred, b == preferred) })
	asked := others[:min(len(others), remoteSearches)]
	found, errs := make([]hitGroup, len(asked)), make([]error, len(asked))
	var wg sync.WaitGroup
	for i, dc := range asked {
		if c.availability.silent(dc) { // skip an unresponsive datacenter, which would delay every search
			errs[i] = fault.Unavailable
			continue
		}
		there := c.with(ctx)
		there.dc = dc
		wg.Go(func() { found[i], errs[i] = there.findRemoteServices(q) })
	}
	wg.Wait()
	var silent []string
	for i, dc := range asked {
		if errs[i] != nil && !errors.Is(errs[i], fault.Denied) {
			silent = append(silent, shorten(dc, shortText))
		}
		g.Matches += found[i].Matches
		for _, h := range found[i].Hits {
			h.Note = strings.TrimSuffix("in "+dc+", "+h.Note, ", ")
			g.Hits = append(g.Hits, h)
		}
	}
	slices.SortStableFunc(g.Hits, func(a, b hit) int { return boolFirst(a.is(q), b.is(q)) })
	g.Hits = g.Hits[:min(len(g.Hits), c.limit(hitsPerKind))]
	if names := few(silent); len(silent) > 0 {
		g.Gap = "No answer in time from " + strings.Join(names.First, ", ")
		if names.More() > 0 {
			g.Gap += " and " + text(names.More()) + " more"
		}
		g.Gap += ". "
	}
	if len(asked) < len(others) {
		g.Gap += "Only the nearest " + text(len(asked)) + " of " + text(len(others)) + " other datacenters were searched."
	}
	return g, nil
}

// findRemoteServices is like findServices, but transfers less data.
func (c *call) findRemoteServices(q string) (hitGroup, error) {
	const rows = 50 // more than are shown, because the server does not put exact matches first
	in := &rpc.SummaryRequest{ReadOptions: c.options(), Query: summary.Query{List: summary.Services, Search: q, Sort: "name", Size: rows}}
	out, err := rpc.Call(c.r.Context(), c.Caller, rpc.CatalogSummary, in)
	if err != nil {
		return hitGroup{}, err
	}
	return c.rowHits("", summary.Services, q, out.Result), nil
}
