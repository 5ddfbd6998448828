package ui

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"weak"

	"consul.internal/acl"
	"consul.internal/httpapi/edge"
	"consul.internal/internal/fault"
	"consul.internal/internal/shell"
	"consul.internal/model/dnszone"
	"consul.internal/rpc"
)

// valuesShown limits how many values of a record set a row shows.
const valuesShown = 6

type zonesData struct {
	filters
	pager
	Rows   []zoneRow
	Total  int
	Domain string
	MayAdd bool // the token may write records
}

// zones loads the list of DNS zones. The search term matches part of a zone's name, or any name within the zone.
func zones(c *call, pg *page) error {
	pg.Title = "DNS zones"
	d := &zonesData{filters: filtersOf(c), Domain: c.domain()}
	pg.Data = d
	out, err := readLive(c, pg, rpc.ZoneList, &rpc.ZoneListRequest{ReadOptions: c.options(), KnowsTypes: true})
	if err != nil {
		return err
	}
	name, _ := dnszone.ParseName(strings.TrimSpace(d.Search)) // on error name is "", which is in no zone
	d.Total = len(out.Zones)
	var rows []dnszone.Info
	for _, z := range out.Zones {
		if matches(d.Search, z.Name) || dnszone.Within(name, z.Name) {
			rows = append(rows, z)
		}
		d.MayAdd = d.MayAdd || (z.Settings.Type() == dnszone.Writable && c.allowed(acl.DNSZone, dnszone.Display(z.Name), acl.Write))
	}
	pg.MayWrite = c.allowed(acl.Operator, "", acl.Write)
	d.MayAdd = d.MayAdd || c.allowed(acl.DNSZone, d.Domain, acl.Write)
	rows, d.pager = paginate(c, rows, itemsPerPage)
	upstreams := c.upstreamsFor(pg, rows...)
	for _, z := range rows {
		d.Rows = append(d.Rows, c.zoneRow(z, upstreams))
	}
	return nil
}

type zoneData struct {
	filters
	pager
	Zone         zoneRow
	Upstreams    upstreamList
	Remarks      []string // notes on what a secondary zone did not copy from its primary
	Rows         []recordRow
	MayConfigure bool
	held         *sortedZone // keeps the zoneCache's weak pointer alive while the page has viewers
}

// recordRow holds the records of one name and type.
type recordRow struct {
	dnszone.Record
	More          int // number of values omitted from Data
	Edit, Explain string
	Mark          mark
}

// dnsZone loads a DNS zone with one page of its records.
func dnsZone(c *call, pg *page) error {
	name, err := dnszone.ParseName(c.part(1))
	if err != nil || len(c.at) > 2 {
		return missing("This page does not exist.")
	}
	pg.Title, pg.samePath = dnszone.Display(name), c.at
	head, err := readLive(c, pg, rpc.ZoneRecords, &rpc.ZoneRecordsRequest{ReadOptions: c.options(), Zone: name, KnowsTypes: true})
	if errors.Is(err, fault.NotFound) {
		return missing("This DNS zone does not exist.")
	}
	if err != nil {
		return err
	}
	// Use head.Zone rather than the cached zone. The cache can have an old transfer state, which the zone's fingerprint does not
	// cover.
	upstreams := c.upstreamsFor(pg, head.Zone)
	d := &zoneData{
		filters: filtersOf(c), Zone: c.zoneRow(head.Zone, upstreams), MayConfigure: c.allowed(acl.Operator, "", acl.Write),
		Upstreams: c.upstreamList(serving(upstreams, pg.Title)), Remarks: head.Zone.Description().Remarks(),
	}
	pg.Data, pg.MayWrite = d, d.Zone.Writable() && c.allowed(acl.DNSZone, pg.Title, acl.Write)
	if d.Zone.Forwarded() {
		return nil
	}
	z, err := c.wholeZone(name, head.Zone.Sum)
	if err != nil {
		return err
	}
	d.held = z
	var sets []*dnszone.Set
	sets, d.pager = paginate(c, matchingSets(z.sets, d.Search), itemsPerPage)
	for _, s := range sets {
		row := recordRow{Record: z.Record(s), Edit: c.recordLink(name, s.Key())}
		if row.More = max(0, len(row.Data)-valuesShown); row.More > 0 {
			row.Data = row.Data[:valuesShown]
		}
		if c.DNS != nil && s.Type == dnszone.ALIAS {
			row.Explain = c.explainLink(s.Name, "A")
		} else if c.DNS != nil {
			row.Explain = c.explainLink(s.Name, s.Type.String())
		}
		d.Rows = append(d.Rows, row)
	}
	c.markAliases(pg, d.Rows)
	pg.addCommand("consul dns zone export " + shell.Args(pg.Title))
	return nil
}

// matchingSets returns the record sets whose name or data contains search, or whose type equals search.
func matchingSets(all []*dnszone.Set, search string) []*dnszone.Set {
	if search = strings.TrimSpace(search); search == "" {
		return all
	}
	return slices.DeleteFunc(slices.Clone(all), func(s *dnszone.Set) bool {
		return !matches(search, s.Name) && !strings.EqualFold(search, s.Type.String()) && !matches(search, s.Texts()...)
	})
}

// recordLink returns the URL of the editor for a record set.
func (c *call) recordLink(zone string, k dnszone.Key) string {
	parts := []string{c.dc, "zones", dnszone.Display(zone), dnszone.Display(k.Name), k.Type.String()}
	if k.Datacenter != "" {
		parts = append(parts, k.Datacenter)
	}
	return c.link(parts...) + "?edit"
}

// sortedZone is a DNS zone with its record sets in zone file order. It is immutable.
type sortedZone struct {
	*dnszone.Zone
	sets []*dnszone.Set
}

// zoneCache remembers the zone that was shown last, so that paging and filtering do not fetch it again. The garbage collector
// frees the zone once no page shows it. The zero value is empty.
type zoneCache struct {
	once sync.Once
	// lock allows only one request at a time to fetch a complete zone, because a fetch can use 48 MiB.
	lock chan struct{}
	mu   sync.Mutex
	last weak.Pointer[sortedZone]
}

func (z *zoneCache) get(name string) *sortedZone {
	z.mu.Lock()
	defer z.mu.Unlock()
	if last := z.last.Value(); last != nil && last.Name == name {
		return last
	}
	return new(sortedZone)
}

// wholeZone returns the complete zone at the version with the given fingerprint, or at a later version. A cached zone is returned
// without an ACL check, so the caller must have read the fingerprint with the request's token.
func (c *call) wholeZone(name string, sum uint64) (*sortedZone, error) {
	cache, ctx := &c.zones, c.r.Context()
	if have := cache.get(name); have.Zone != nil && have.Sum() == sum {
		return have, nil
	}
	cache.once.Do(func() { cache.lock = make(chan struct{}, 1) })
	select {
	case cache.lock <- struct{}{}:
		defer func() { <-cache.lock }()
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	z, err := c.fetchZone(name, cache.get(name).Zone)
	if err != nil {
		return nil, err
	}
	next := &sortedZone{z, z.Sorted()}
	cache.mu.Lock()
	defer cache.mu.Unlock()
	cache.last = weak.Make(next)
	return next, nil
}

// fetchZone returns the latest version of a zone by fetching the changes since have. If have is nil, it fetches the complete zone.
func (c *call) fetchZone(name string, have *dnszone.Zone) (*dnszone.Zone, error) {
	patch, _, err := rpc.FetchZone(c.r.Context(), c.Caller, c.options(), name, have)
	if err != nil {
		return nil, err
	}
	z, err := have.Apply(patch)
	if err != nil {
		return nil, edge.Remote(err)
	}
	return z, nil
}
