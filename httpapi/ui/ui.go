package ui

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"embed"
	"encoding/hex"
	"fmt"
	"html/template"
	"io/fs"
	"mime"
	"net/http"
	"net/url"
	"path"
	"strings"
	"sync/atomic"
	"time"

	"consul.internal/httpapi/edge"
	"consul.internal/internal/cpu"
	"consul.internal/internal/deadline"
)

//go:embed static pages
var embedded embed.FS

// policy is the UI's Content-Security-Policy, which allows only resources served by this agent.
const policy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; " +
	"form-action 'self'; frame-ancestors 'none'; base-uri 'none'"

// app serves the built-in web UI.
type app struct {
	Deps
	cfg       Config
	path      string
	version   string              // hash of all static files
	files     map[string][]string // names of the static files, by extension
	templates map[string]func() (*template.Template, error)
	waiting   atomic.Int64 // number of pending live update requests
	drawings  renderCache
	zones     zoneCache
	known     lastKnownPages
}

// Routes returns the route that serves the built-in UI, or the files in cfg.Dir if that is set.
func Routes(cfg Config, deps Deps) ([]edge.Route, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	if cfg.Dir != "" {
		own, err := customFiles(&cfg)
		if err != nil {
			return nil, err
		}
		return []edge.Route{edge.Get(cfg.At(), own)}, nil
	}
	a := &app{Deps: deps, cfg: cfg, path: cfg.At(), templates: map[string]func() (*template.Template, error){}}
	a.drawings.slots = map[viewKey]*slot{}
	if err := a.readStatic(); err != nil {
		return nil, err
	}
	if err := a.readTemplates(); err != nil {
		return nil, err
	}
	return []edge.Route{edge.On(a.path, a.serve, http.MethodGet, http.MethodPost).WithOpaqueBody().Takes(edge.Write{})}, nil
}

// serve handles all requests under the UI's path prefix.
func (a *app) serve(w http.ResponseWriter, r *http.Request) (any, error) {
	h := w.Header()
	h.Set("Content-Security-Policy", policy)
	// No Referer may show the login path to another port. "no-referrer" would make browsers send the forms' Origin as null.
	h.Set("Referrer-Policy", "same-origin")
	h.Set("X-Frame-Options", "DENY")
	h.Set("Cross-Origin-Opener-Policy", "same-origin")
	q := r.URL.Query()
	if err := checkAddress(r, q); err != nil {
		return nil, err
	}
	r = withCookie(r)
	parts := strings.Split(strings.TrimPrefix(r.URL.EscapedPath(), a.path), "/")
	for i, p := range parts {
		text, err := url.PathUnescape(p)
		if err != nil {
			return nil, edge.BadRequest("the web page's address has an invalid path")
		}
		parts[i] = text
	}
	if parts[0] == ".static" && (len(parts) == 2 || len(parts) == 3) && r.Method == http.MethodGet {
		return a.static(w, r, parts[len(parts)-1], parts[1] == a.version)
	}
	h.Set("Cache-Control", "no-store")
	c := &call{app: a, w: w, r: r, client: r.Context(), q: q, dc: parts[0], at: parts[1:], login: loginOf(r)}
	c.expireFormerCookies()
	if r.Method == http.MethodPost {
		return a.post(c)
	}
	if r.URL.Path == c.callbackPath() {
		return c.finishSignOn()
	}
	switch parts[0] {
	case ".login":
		c.dc, c.at = a.Settings().Datacenter, []string{".login"}
	case "":
		c.dc, c.at = a.Settings().Datacenter, []string{"overview"}
	}
	for len(c.at) > 0 && c.at[len(c.at)-1] == "" && c.section() != "kv" {
		c.at = c.at[:len(c.at)-1]
	}
	if to := a.redirectTarget(c); to != "" {
		return c.redirect(to)
	}
	return a.page(c)
}

// readStatic computes a.version and a.files from the embedded static files.
func (a *app) readStatic() error {
	files, err := embedded.ReadDir("static")
	a.files = map[string][]string{}
	for _, f := range files {
		content, err := embedded.ReadFile("static/" + f.Name())
		if err != nil {
			return err
		}
		a.version = sum(append(content, a.version...))
		a.files[path.Ext(f.Name())] = append(a.files[path.Ext(f.Name())], f.Name())
	}
	return err
}

// static serves an embedded asset. Browsers may cache it long-term if the URL is versioned.
func (a *app) static(w http.ResponseWriter, r *http.Request, name string, versioned bool) (any, error) {
	file, err := fs.ReadFile(embedded, "static/"+path.Base(name))
	if err != nil {
		return nil, edge.Failed(http.StatusNotFound, "the web UI has no file with this name")
	}
	h := w.Header()
	tag := `"` + sum(file) + `"`
	h.Set("ETag", tag)
	h.Set("Cache-Control", "no-cache") // unversioned URLs must be revalidated
	if versioned {
		h.Set("Cache-Control", "max-age=31536000, immutable")
	}
	if r.Header.Get("If-None-Match") == tag {
		w.WriteHeader(http.StatusNotModified)
		return edge.SentResponse{}, nil
	}
	kind := mime.TypeByExtension(path.Ext(name))
	if path.Ext(name) == ".js" {
		kind = "text/javascript; charset=utf-8" // independent of the machine's MIME types
	}
	h.Set("Content-Type", cmp.Or(kind, "text/plain; charset=utf-8"))
	return edge.Raw(file), nil
}

func sum(b []byte) string {
	s := sha256.Sum256(b)
	return hex.EncodeToString(s[:8])
}

// layoutData is the template data for the layout shared by all pages.
type layoutData struct {
	*page
	Base, DC, Node, Theme, Here string
	Section                     string
	Menu                        []menuGroup
	User                        string // who is logged in
	LoginPath                   string // set only if the browser has sent its cookie
	Datacenters                 []datacenterLink
	ACLs, Token, Live           bool
	Seen                        string
	Body, Alarm                 template.HTML
	Query                       url.Values
	Said                        string // status message after a form submission
}

type datacenterLink struct {
	Name, Link string
	Here       bool
}

// page serves a full page, or a live update if the request has the ?.live parameter.
func (a *app) page(c *call) (any, error) {
	if c.q.Has(".live") {
		return a.live(c)
	}
	whole := c.r.Context()
	ctx, cancel := deadline.WithTimeout(whole, pageTimeout, longWork)
	defer cancel()
	c = c.with(ctx)
	switch {
	case c.section() == "kv" && c.q.Has("download"):
		return download(c)
	case c.editor() != nil && (c.q.Has("edit") || c.q.Has("new")):
		return edit(c)
	}
	c.afterWrite = c.q.Has("said")
	d, err := c.draw()
	if err != nil {
		return nil, err
	}
	if d.outage() {
		if old, ok := c.with(whole).recall(); ok {
			d.body, d.Old, d.status = old.body, old.at, http.StatusOK
		}
	}
	return c.write(d.page, d.body)
}

// draw renders a page. It shortens the lists until the page is small enough.
func (c *call) draw() (_ *renderedPage, err error) {
	d := &renderedPage{began: time.Now()}
	c.availability = c.readAvailability(c.r.Context())
	waited := time.Since(d.began)
	for c.shrink = 1; ; c.shrink *= 2 {
		d.page = c.load()
		if d.body, err = c.body(d.page); err != nil {
			return nil, err
		}
		if len(d.body) <= maxBody || d.static || c.shrink > keysPerPage {
			d.waited += waited
			if err := c.addAlarm(d.page); err != nil {
				return nil, err
			}
			d.hash = d.sum(d.body)
			c.remember(d)
			return d, nil
		}
	}
}

// show renders and sends a page that has no loader.
func (c *call) show(pg *page) (any, error) {
	body, err := c.body(pg)
	if err != nil {
		return nil, err
	}
	c.availability = c.readAvailability(c.r.Context())
	if err := c.addAlarm(pg); err != nil {
		return nil, err
	}
	return c.write(pg, body)
}

// write sends a complete page.
func (c *call) write(pg *page, body []byte) (any, error) {
	a, cfg := c.app, c.Settings()
	s := layoutData{
		page: pg, Base: a.path, DC: c.dc, Node: cfg.NodeName, Theme: themeOf(c.r), Here: c.address(), Section: pg.section,
		Menu: menu(), ACLs: cfg.ACLs, Token: edge.OwnToken(c.r) != "", Live: pg.live(), Seen: pg.sum(body),
		Body: template.HTML(body), Alarm: template.HTML(pg.alarm), Query: c.q, //nolint:gosec // output of a template
	}
	if c.login.token != "" {
		s.LoginPath = c.login.path
	}
	if s.ACLs && s.Token {
		s.User = c.user(pg)
	}
	filters := strings.TrimSuffix(withParameter(c.q, "edit"), "?")
	if len(filters) > outputShort {
		filters = "" // too long to repeat in every datacenter link; the script adds it instead
	}
	names := []string{c.dc}
	if (!pg.outage() && !pg.serverless) || c.dc != cfg.Datacenter { // during a local outage, listing datacenters would only stall too
		names = a.datacenters(c)
	}
	for _, dc := range names {
		s.Datacenters = append(s.Datacenters, datacenterLink{dc, a.link(append([]string{dc}, pg.samePath...)...) + filters, dc == c.dc})
	}
	var b strings.Builder
	if err := a.execute(&b, pg.template, "layout.html", &s); err != nil {
		return nil, fmt.Errorf("could not render the web page %s: %w", pg.template, err)
	}
	c.w.Header().Set("Content-Type", "text/html; charset=utf-8")
	return edge.WithCode(pg.status, edge.Raw(c.withLoginLinks(b.String()))), nil
}

// pageSize is the size that rendering a page counts as. A template takes milliseconds for a few hundred rows.
const pageSize = 8 * cpu.Long

// body renders a page's dynamic content, without the surrounding layout.
func (c *call) body(pg *page) ([]byte, error) {
	var b bytes.Buffer
	s := layoutData{
		page: pg, Base: c.path, DC: c.dc, Query: c.q, ACLs: c.Settings().ACLs,
		Token: edge.OwnToken(c.r) != "", Here: c.address(), Said: notice(c),
	}
	return cpu.Compute(c.client, pageSize, func() ([]byte, error) {
		if err := c.execute(&b, pg.template, "content", &s); err != nil {
			return nil, fmt.Errorf("could not render the web page %s: %w", pg.template, err)
		}
		return b.Bytes(), nil
	})
}
