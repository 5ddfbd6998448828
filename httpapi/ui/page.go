package ui

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"consul.internal/acl"
	"consul.internal/httpapi/edge"
	"consul.internal/internal/fault"
	"consul.internal/model/history"
	"consul.internal/rpc"
)

// call holds the state of one UI request.
type call struct {
	*app
	w  http.ResponseWriter
	r  *http.Request
	dc string
	at []string // path segments after the datacenter
	q  url.Values
	// login is the browser's login. The URL in r is plain, without the login path.
	login browserLogin
	// client is the request's own context, without the time limits that with puts into r.
	client context.Context
	// shrink is the divisor applied to list lengths when long names would make the page
	// too large.
	shrink int
	// afterWrite sends reads to the leader, so that the page reflects a form just submitted.
	afterWrite bool
	// availability says which datacenters are reachable. It is set before the page is loaded.
	availability *availability
}

// limit scales the given length down by c.shrink, to a minimum of 1.
func (c *call) limit(usual int) int { return max(1, usual/max(1, c.shrink)) }

func (c *call) with(ctx context.Context) *call {
	copied := *c
	copied.r = c.r.WithContext(ctx)
	return &copied
}

// address returns the page's path and query in canonical form.
func (c *call) address() string {
	if len(c.q) == 0 {
		return c.r.URL.EscapedPath()
	}
	return c.r.URL.EscapedPath() + "?" + c.q.Encode()
}

func (c *call) section() string { return c.part(0) }

// part returns the i'th path segment after the datacenter, or "" if there is none.
func (c *call) part(i int) string {
	if i < len(c.at) {
		return c.at[i]
	}
	return ""
}

func (c *call) target() rpc.Target {
	return rpc.Target{Datacenter: c.dc, Token: edge.Token(c.r)}
}

// options returns options for a stale read, so that pages work without a leader. Right after a
// write, it selects the leader instead.
func (c *call) options() rpc.ReadOptions {
	if c.afterWrite {
		return c.current()
	}
	return rpc.ReadOptions{Target: c.target(), Consistency: rpc.Stale}
}

// current returns the options for a read from the leader.
func (c *call) current() rpc.ReadOptions { return rpc.ReadOptions{Target: c.target()} }

func (c *call) redirect(to string) (any, error) {
	http.Redirect(c.w, c.r, c.belowLogin(to), http.StatusSeeOther)
	return edge.SentResponse{}, nil
}

// allowed reports whether the user's token has access to a resource.
func (c *call) allowed(what acl.Resource, name string, want acl.Access) bool {
	who, err := c.Principal(c.r)
	return err == nil && who.Authorizer.Allowed(what, name, want) // bypass the ACL dry run, since no operation is being attempted
}

// writesAny reports whether the user's token may write at least one resource of the given type.
func (c *call) writesAny(what acl.Resource) bool {
	who, err := c.Principal(c.r)
	return err == nil && who.Any(what, "", acl.Write)
}

// page holds the data needed to render a page and keep it up to date. A loader fills it in.
type page struct {
	Title      string
	Data       any
	Problem    *problem
	Filtered   bool      // ACLs hid some of the data
	MayWrite   bool      // show editing controls
	Leaderless bool      // the responding server had no leader
	Old        time.Time // when the content was read, if it is a cached copy shown during an outage
	Commands   []string  // shell commands that show the same data

	alarm    []byte // the rendered banners for lost quorum and lost datacenters
	headline bool   // the page has a headline that replaces the banners
	section  string
	template string
	samePath []string // path of the equivalent page in other datacenters
	status   int
	watches  []watch
	interval time.Duration // how often to update, for data without watches
	static   bool          // disables live updates, for example on forms
	anyOrder bool          // reordered rows or lines do not count as a change
	order    string        // default sort column when ?sort is absent
	waited   time.Duration // load time spent idle, excluded from the render cost
	times    map[uint64]history.Moment
	// serverless is set if the page has loaded even though no server answers.
	serverless bool
	// recheck blocks until the local quorum or the state of a remote datacenter changes.
	recheck watch
}

// outage reports whether the page could not be loaded because no server answered.
func (pg *page) outage() bool { return pg.Problem != nil && pg.Problem.Outage }

func (pg *page) live() bool { return !pg.static }

// sum returns a hash of body. If pg.anyOrder is set, the order of rows and lines is ignored.
func (pg *page) sum(body []byte) string {
	if pg.outage() {
		return "outage" + sum(pg.alarm)
	}
	if pg.anyOrder {
		lines := strings.Split(strings.NewReplacer("<tr", "\n", "</tr>", "\n", "</pre>", "\n").Replace(string(body)), "\n")
		slices.Sort(lines)
		body = []byte(strings.Join(lines, "\n"))
	}
	return sum(slices.Concat(pg.alarm, body))
}

// problem is an error that a page shows.
type problem struct {
	Title, Text string
	Denied      bool // logging in with a different token may help
	Outage      bool
	Input       string // unsaved form input
}

// setProblem makes a page show an error.
func (c *call) setProblem(pg *page, err error) {
	if errors.Is(err, fault.Unknown) && c.r.Method == http.MethodGet { // a lost reply; loading a page changes nothing
		err = context.DeadlineExceeded
	}
	pg.Problem, pg.status = problemOf(err)
	p, cfg := pg.Problem, c.Settings()
	if p.Outage && c.r.Method == http.MethodGet {
		c.explainOutage(p)
	}
	hidden := pg.status == http.StatusNotFound && pg.template != "problem" && !cfg.DefaultAllow()
	switch loggedIn := edge.OwnToken(c.r) != ""; {
	case !cfg.ACLs:
	case !loggedIn && (p.Denied || hidden) && c.r.Method == http.MethodGet:
		p.Title, p.Denied = "Log in to see it", true
		if hidden {
			p.Text = "You are not logged in at this agent."
		}
	case loggedIn && p.Denied && isTokenNotFound(err):
		// Looking up a nonexistent token yields the same error, so check the user's own token.
		if _, err := rpc.Call(c.r.Context(), c.Caller, rpc.ACLTokenGet, &rpc.ACLTokenGetRequest{ReadOptions: c.options()}); err == nil {
			*p = problem{Title: "Not found", Text: "This token does not exist in " + c.dc + "."}
		} else {
			p.Title, p.Text = "Log in to see it", "Your token was deleted, has expired, or is not valid in "+c.dc+" (ACL not found)."
		}
	}
}

// isTokenNotFound reports whether err is one of the errors that the API reports as "ACL not found".
func isTokenNotFound(err error) bool {
	switch fault.ReasonOf(err) {
	case fault.UnknownToken, fault.BlockedToken, fault.UnknownAccessor, fault.NotBootstrapped:
		return true
	}
	return false
}

func problemOf(err error) (*problem, int) {
	if e, ok := errors.AsType[*edge.Status](err); ok && e.Code == http.StatusNotFound {
		return &problem{Title: "Not found", Text: e.Text}, http.StatusNotFound
	}
	if errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled) {
		err = fault.Newf(fault.Unavailable, "The servers did not answer in time. Try again.")
	}
	switch fault.Of(err) {
	case fault.NotFound:
		return &problem{Title: "Not found", Text: err.Error()}, http.StatusNotFound
	case fault.Denied:
		return &problem{Title: "Not allowed", Text: err.Error(), Denied: true}, http.StatusForbidden
	case fault.NoLeader:
		return &problem{Title: "No leader", Outage: true,
			Text: "No leader answers for this datacenter. The Servers page shows which servers are down."}, http.StatusInternalServerError
	case fault.NoRoute:
		return &problem{Title: "Not reachable", Outage: true,
			Text: "No server of that datacenter answers. The Datacenters page shows the links to it."}, http.StatusInternalServerError
	case fault.Unavailable:
		return &problem{Title: "Not reachable", Outage: true, Text: err.Error()}, http.StatusInternalServerError
	case fault.Invalid:
		return &problem{Title: "Invalid request", Text: err.Error()}, http.StatusBadRequest
	}
	return &problem{Title: "Error", Text: err.Error()}, edge.StatusOf(err)
}

func missing(text string) error { return edge.Failed(http.StatusNotFound, text) }

// loader fetches the data for a page and stores it in pg.
type loader func(c *call, pg *page) error

// loaders maps each section to two loaders: one for its list page and one for its detail page.
func loaders() map[string][2]struct {
	template string
	load     loader
} {
	type one = struct {
		template string
		load     loader
	}
	return map[string][2]one{
		"overview":    {{"overview", overview}, {}},
		"search":      {{"search", search}, {}},
		"changes":     {{"changes", changes}, {"revision", revision}},
		"sessions":    {{"sessions", sessions}, {}},
		"mesh":        {{"mesh", mesh}, {}},
		"intentions":  {{"intentions", intentions}, {}},
		"services":    {{"services", services}, {"service", service}},
		"nodes":       {{"nodes", nodes}, {"node", node}},
		"kv":          {{"keys", keys}, {"key", key}},
		"dns":         {{"dns", names}, {}},
		"zones":       {{"zones", zones}, {"zone", dnsZone}},
		"queries":     {{"queries", queries}, {"query", preparedQuery}},
		"acls":        {{"acls", accessList}, {"acl", accessItem}},
		"config":      {{"entries", entries}, {"entry", entry}},
		"events":      {{"events", events}, {}},
		"drains":      {{"drains", drains}, {}},
		"lookups":     {{"lookups", whoAsks}, {}},
		"machines":    {{"machines", machines}, {"machines", machines}},
		"datacenters": {{"datacenters", datacenters}, {"datacenter", datacenter}},
		"servers":     {{"servers", servers}, {}},
	}
}

// load returns the requested page, or an error page if loading fails.
func (c *call) load() *page {
	pg := &page{section: c.section(), template: "problem", status: http.StatusOK, samePath: []string{c.section()}}
	ctx, cancel := c.patience()
	defer cancel()
	err := c.with(ctx).fill(pg)
	if err != nil {
		c.setProblem(pg, err)
		if pg.Title == "" {
			pg.Title = pg.Problem.Title
		}
	}
	return pg
}

func (c *call) fill(pg *page) error {
	if c.section() == ".login" {
		pg.template, pg.static, pg.samePath = "login", true, []string{"services"}
		return loginPage(c, pg)
	}
	both, known := loaders()[c.section()]
	if !known {
		pg.samePath = []string{"services"}
		return missing("This page does not exist.")
	}
	if known, ok := c.datacenterExists(); (ok && !known) || strings.HasPrefix(c.dc, ".") {
		pg.samePath = nil
		return missing("This datacenter does not exist.")
	}
	which := both[0]
	switch {
	case c.section() == "kv":
		if _, single := c.key(); single {
			which = both[1]
		}
	case c.section() == "acls":
		pg.samePath = c.at[:min(len(c.at), 2)]
		if len(c.at) > 2 {
			which = both[1]
		}
	case len(c.at) > 1:
		which = both[1]
	}
	if which.load == nil {
		return missing("This page does not exist.")
	}
	pg.template = which.template
	return which.load(c, pg)
}

// datacenters returns the sorted names of the known datacenters, always including the local one.
func (a *app) datacenters(c *call) []string {
	own := a.Settings().Datacenter
	out, err := rpc.Call(c.r.Context(), a.Caller, rpc.CatalogDatacenters, &rpc.DatacentersRequest{ReadOptions: rpc.ReadOptions{
		Target: rpc.Target{Token: edge.Token(c.r)}, Consistency: rpc.Stale}})
	if err != nil {
		return []string{own} // the page itself shows the error
	}
	list := slices.Clone(out.Datacenters)
	if !slices.Contains(list, own) {
		list = append(list, own)
	}
	slices.Sort(list)
	return list
}

// datacenterExists reports whether the datacenter of the page is known. ok is false if
// the list of datacenters is not available.
func (c *call) datacenterExists() (known, ok bool) {
	if c.dc == c.Settings().Datacenter {
		return true, true
	}
	list := c.datacenters(c)
	return slices.Contains(list, c.dc), len(list) > 1
}

// redirectTarget maps shorthand URLs, and URLs from Consul's own UI, to their canonical form.
// It returns "" if no redirect is needed.
func (a *app) redirectTarget(c *call) string {
	own := a.Settings().Datacenter
	switch {
	case strings.HasPrefix(c.dc, "."):
		return ""
	case len(c.at) == 0:
		if slices.ContainsFunc(sections(), func(s section) bool { return s.Path == c.dc }) && c.dc != own {
			return a.link(own, c.dc) // the datacenter was omitted, as in /ui/services
		}
		return a.link(c.dc, "services")
	}
	switch path := strings.Join(c.at, "/"); {
	case slices.Contains([]string{"intentions/create", "acls/tokens/create", "acls/policies/create", "acls/roles/create"}, path):
		return a.link(c.dc) + "/" + strings.TrimSuffix(path, "/create") + "?new"
	case path == "services/"+c.part(1)+"/intentions/create":
		return a.link(c.dc, "intentions") + "?new&destination=" + url.QueryEscape(c.part(1))
	}
	switch c.section() {
	case "acls":
		if !slices.Contains([]string{"tokens", "policies", "roles", "tester"}, c.part(1)) {
			return a.link(c.dc, "acls", "tokens")
		}
	case "overview", "operator":
		if c.section() == "operator" || len(c.at) > 1 {
			return a.link(c.dc, "servers")
		}
	case "kv":
		if len(c.at) == 1 {
			return a.link(c.dc, "kv") + "/"
		}
	case "services":
		if c.part(2) == "intentions" {
			return a.link(c.dc, "intentions") + "?q=" + url.QueryEscape(c.part(1))
		}
	}
	return ""
}

// link builds a UI URL from the given path segments, escaping each one.
func (a *app) link(parts ...string) string {
	escaped := make([]string, len(parts))
	for i, p := range parts {
		escaped[i] = url.PathEscape(p)
	}
	return a.path + strings.Join(escaped, "/")
}

// matches reports whether one of the texts contains search, ignoring case.
func matches(search string, texts ...string) bool {
	search = strings.ToLower(strings.TrimSpace(search))
	return search == "" || slices.ContainsFunc(texts, func(s string) bool { return strings.Contains(strings.ToLower(s), search) })
}

// failed renders an error page for a failed form or editor request.
func (c *call) failed(err error) (any, error) {
	pg := &page{section: c.section(), template: "problem", static: true, samePath: []string{c.section()}, Title: "Nothing was changed"}
	c.setProblem(pg, err)
	pg.Problem.Input = c.r.PostForm.Get("value")
	if c.r.Method == http.MethodGet {
		pg.Title = pg.Problem.Title
	} else if fault.Of(err) == fault.Unknown {
		pg.Title = "The change was not confirmed"
	}
	return c.show(pg)
}
