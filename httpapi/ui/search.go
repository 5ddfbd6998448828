package ui

import (
	"cmp"
	"net/url"
	"slices"
	"strings"
	"sync"

	"consul.internal/acl"
	"consul.internal/dnsserver/authdns"
	"consul.internal/model/catalog/summary"
	"consul.internal/rpc"
)

// hitsPerKind limits the search results shown for each kind of object. A link leads to the rest.
const hitsPerKind = 6

type hit struct{ Name, Note, State, Link string }

// Class returns the CSS class of h.State, which is a summary.Verdict for a service.
func (h hit) Class() string {
	classes := map[summary.Verdict]string{summary.Down: broken, summary.Degraded: degraded, summary.Healthy: healthy}
	return cmp.Or(classes[summary.Verdict(h.State)], h.State)
}

func (h hit) is(q string) bool { return strings.EqualFold(h.Name, q) || h.Note == q }

// hitGroup holds the search results for one kind of object.
type hitGroup struct {
	Title   string
	Link    string // the list of all matches; optional
	Hits    []hit
	Matches int
	Gap     string // note on what could not be searched
	exact   bool   // the first hit matches the search term exactly
}

// finder searches one kind of object.
type finder func(q string) (hitGroup, error)

type searchData struct {
	filters
	Groups []hitGroup
	Gaps   []string
}

// search loads the results for the search term from every list that the token may read.
func search(c *call, pg *page) error {
	pg.Title, pg.interval = "Search", liveWait
	d := &searchData{filters: filtersOf(c)}
	pg.Data = d
	q := strings.TrimSpace(d.Search)
	// If the search term is the DNS name of a service, node or prepared query, search for the object that it names.
	name, isName := c.catalogName(q)
	byLabel := func(kind authdns.Kind, dc string, find finder) finder {
		return func(q string) (hitGroup, error) {
			if !isName || (kind != name.Kind && (kind != authdns.Service || name.Kind != authdns.Mesh)) {
				return find(q)
			}
			g, err := find(name.Label)
			g.exact = len(g.Hits) > 0 && g.Hits[0].is(name.Label) && cmp.Or(name.Datacenter, c.dc) == dc
			return g, err
		}
	}
	remote := name.Datacenter
	if remote == c.dc {
		remote = ""
	}
	finders := []finder{
		byLabel(authdns.Service, c.dc, c.findServices), byLabel(authdns.Node, c.dc, c.findNodes), byLabel(authdns.Query, c.dc, c.findQueries),
		c.findRecords, c.findKeys, c.findSessions,
	}
	if c.Settings().ACLs && c.allowed(acl.ACL, "", acl.Read) {
		for _, kind := range []string{"tokens", "policies", "roles"} {
			finders = append(finders, func(q string) (hitGroup, error) { return c.findAccess(kind, q) })
		}
	}
	finders = append(finders, c.findDetails, byLabel(authdns.Service, remote, func(q string) (hitGroup, error) { return c.findElsewhere(q, remote) }))
	groups, errs := make([]hitGroup, len(finders)), make([]error, len(finders))
	var wg sync.WaitGroup
	for i, find := range finders {
		if q != "" {
			wg.Go(func() { groups[i], errs[i] = find(q) })
		}
	}
	wg.Wait()
	if isName {
		explain := hit{Name: "Explain " + q, Note: "why it resolves, or not", Link: c.explainLink(name.Owner, "A")}
		groups = append(groups, hitGroup{Title: "DNS", Hits: []hit{explain}})
	}
	for _, g := range append(groups, c.findPages(q)) {
		if g.Gap != "" {
			d.Gaps = append(d.Gaps, g.Gap)
		}
		g.Matches = max(g.Matches, len(g.Hits))
		if g.Link != "" {
			g.Hits = g.Hits[:min(len(g.Hits), c.limit(hitsPerKind))]
		}
		for i, h := range g.Hits {
			if c.shrink > hitsPerKind && len(h.Link) > outputLong { // the page is too large even with one hit per kind, so drop long links
				g.Hits[i].Link = cmp.Or(g.Link, c.link(c.dc, "services"))
			}
		}
		if len(g.Hits) > 0 {
			g.exact = g.exact || g.Hits[0].is(q)
			d.Groups = append(d.Groups, g)
		}
	}
	// Pressing Enter opens the first result, so put exact name or address matches first.
	slices.SortStableFunc(d.Groups, func(a, b hitGroup) int { return boolFirst(a.exact, b.exact) })
	return errs[0] // report only the service search's error; ACLs may deny the other searches
}

func (c *call) findServices(q string) (hitGroup, error) {
	return c.findRows("Services", summary.Services, q)
}
func (c *call) findNodes(q string) (hitGroup, error) { return c.findRows("Nodes", summary.Nodes, q) }

func (c *call) findRows(title, list, q string) (hitGroup, error) {
	out, err := summarize(c, new(page), summary.Query{List: list, Search: q, Sort: "name", Size: summary.MaxSize})
	return c.rowHits(title, list, q, out), err
}

// rowHits converts rows of services or nodes to search results, best matches first.
func (c *call) rowHits(title, list, q string, out summary.Result) hitGroup {
	g := hitGroup{Title: title, Link: listLink(c.link(c.dc, list), q), Matches: out.Matches}
	for _, r := range out.Rows {
		note := r.Address
		if list == summary.Services && r.Health.Critical > 0 {
			note = text(r.Health.Critical) + " of " + count(r.Health.All(), "instance") + " failing"
		}
		state := r.Health.State()
		if list == summary.Services && r.Health.All() > 0 {
			state = string(r.Verdict())
		}
		g.Hits = append(g.Hits, hit{r.Name, note, state, c.link(c.dc, list, r.Name)})
	}
	slices.SortStableFunc(g.Hits, func(a, b hit) int {
		return cmp.Or(boolFirst(a.is(q), b.is(q)), boolFirst(matches(q, a.Name), matches(q, b.Name)), len(a.Name)-len(b.Name))
	})
	return g
}

// findDetails searches the addresses and ports of instances, and the output of checks.
func (c *call) findDetails(q string) (hitGroup, error) {
	out, err := summarize(c, new(page), summary.Query{List: summary.Findings, Search: q, Size: c.limit(hitsPerKind)})
	g := hitGroup{Title: "Instances and checks", Matches: out.Matches}
	for _, f := range out.Findings {
		h := hit{Name: f.ServiceID + " on " + f.Node, Note: q, State: string(f.Status), Link: c.link(c.dc, "nodes", f.Node)}
		if f.Check != "" {
			h.Name, h.Note = f.Check+" on "+f.Node, "“"+f.Excerpt+"”"
		}
		if f.Service != "" {
			h.Link = c.link(c.dc, "services", f.Service, "instances", f.Node, f.ServiceID)
		}
		g.Hits = append(g.Hits, h)
	}
	return g, err
}

func (c *call) findQueries(q string) (hitGroup, error) {
	out, err := rpc.Call(c.r.Context(), c.Caller, rpc.QueryList, &rpc.QueryListRequest{ReadOptions: c.options()})
	if err != nil {
		return hitGroup{}, err
	}
	g := hitGroup{Title: "Prepared queries", Link: listLink(c.link(c.dc, "queries"), q)}
	for _, p := range out.Queries {
		if matches(q, p.Name) || strings.HasPrefix(p.ID, q) {
			g.Hits = append(g.Hits, hit{Name: cmp.Or(p.Name, p.ID), Note: "for " + p.Service.Service, Link: c.link(c.dc, "queries", p.ID)})
		}
	}
	slices.SortStableFunc(g.Hits, func(a, b hit) int { return boolFirst(a.is(q), b.is(q)) })
	return g, nil
}

// listLink returns the URL of a list page filtered by q.
func listLink(list, q string) string { return list + "?q=" + url.QueryEscape(q) }

func (c *call) findKeys(q string) (hitGroup, error) {
	out, err := rpc.Call(c.r.Context(), c.Caller, rpc.KeyFind, &rpc.KeyFindRequest{ReadOptions: c.options(), Search: q})
	if err != nil {
		return hitGroup{}, err
	}
	g := hitGroup{Title: "Keys", Link: listLink(c.keyLink(c.dc, ""), q), Matches: out.Matches}
	for _, k := range out.Keys[:min(len(out.Keys), hitsPerKind)] {
		g.Hits = append(g.Hits, hit{Name: k.Key, Link: c.keyLink(c.dc, k.Key)})
	}
	return g, nil
}

func (c *call) findSessions(q string) (hitGroup, error) {
	out, err := rpc.Call(c.r.Context(), c.Caller, rpc.SessionList, &rpc.SessionListRequest{ReadOptions: c.options()})
	if err != nil {
		return hitGroup{}, err
	}
	g := hitGroup{Title: "Sessions", Link: listLink(c.link(c.dc, "sessions"), q)}
	for _, s := range out.Sessions {
		if matches(q, s.Name, s.Node) || strings.HasPrefix(s.ID, q) {
			g.Hits = append(g.Hits, hit{Name: cmp.Or(s.Name, s.ID), Note: "on " + s.Node, Link: c.sessionLink(s.ID)})
		}
	}
	return g, nil
}

func (c *call) findAccess(kind, q string) (hitGroup, error) {
	g := hitGroup{Title: accessTitle(kind), Link: listLink(c.link(c.dc, "acls", kind), q)}
	err := eachAccessRow(c, new(page), kind, func(r aclRow) {
		if !matches(q, r.Name, r.Description) && !strings.HasPrefix(r.ID, q) {
			return
		}
		if g.Matches++; len(g.Hits) < hitsPerKind {
			g.Hits = append(g.Hits, hit{Name: r.Title(), Link: c.link(c.dc, "acls", kind, r.ID)})
		}
	})
	return g, err
}

func (c *call) findPages(q string) hitGroup {
	g := hitGroup{Title: "Pages"}
	for _, s := range append(sections(), accessSections()...) {
		if matches(q, s.Title, s.Path) {
			g.Hits = append(g.Hits, hit{Name: s.Title, Link: c.link(c.dc) + "/" + s.Path})
		}
	}
	return g
}
