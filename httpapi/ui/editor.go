package ui

import (
	"errors"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"consul.internal/httpapi/edge"
	"consul.internal/internal/hclconf"
	"consul.internal/rpc"
)

// field is an input of an editor.
type field struct {
	Name, Label, Hint, Value string
	Kind                     string   // "" for a line, or "hidden", "code", "one" or "many"
	Options                  []string // for "one" and "many"
	Line                     int      // of an error in code
	Theirs                   *string  // the stored value, if it differs after a conflict
}

// Has reports whether an option is chosen.
func (f field) Has(option string) bool { return slices.Contains(words(f.Value), option) }

// words splits a list at commas and spaces.
func words(list ...string) []string {
	return strings.Fields(strings.ReplaceAll(strings.Join(list, " "), ",", " "))
}

// draft is an object in an editor.
type draft struct {
	Noun, Name string
	Action     string // address for the form; "" is that of the page
	Back       string // address after a cancellation
	Index      uint64 // of the version that is edited; 0 for a new object
	Fields     []field
	Error      string
	Conflict   bool
	Secret     string // of a token that was just created

	list     string // address after a deletion
	endpoint string // of the HTTP API, for http_config.block_endpoints
	primary  bool   // the primary datacenter stores the object
	save     func(form url.Values) (link string, err error)
	remove   func() error // optional
}

// Removable reports whether the editor offers to delete the object.
func (d *draft) Removable() bool { return d.remove != nil && d.Index != 0 }

// errConflict says that the object is not the version that was edited.
var errConflict = errors.New("somebody else has changed it in the meantime")

// editor returns the function that reads the object of the address, or nil.
func (c *call) editor() func(*call) (*draft, error) {
	if c.section() == "acls" {
		return map[string]func(*call) (*draft, error){"tokens": tokenDraft, "policies": policyDraft, "roles": roleDraft}[c.part(1)]
	}
	return map[string]func(*call) (*draft, error){"config": entryDraft, "queries": queryDraft, "intentions": intentionDraft}[c.section()]
}

// unblocked returns an error if the configuration blocks the endpoint that does what a form does.
func (c *call) unblocked(endpoint string) error {
	if c.Blocked != nil && c.Blocked(endpoint) {
		return edge.Failed(http.StatusForbidden, "This change is blocked by http_config.block_endpoints of this agent.")
	}
	return nil
}

// edit shows the editor of an object.
func edit(c *call) (any, error) {
	d, err := c.editor()(c)
	if err != nil {
		return c.failed(err)
	}
	if d.primary { // copies in other datacenters lag, and have other indexes
		out, err := rpc.Call(c.r.Context(), c.Caller, rpc.StatusPrimary, &rpc.PrimaryRequest{ReadOptions: c.options()})
		if err == nil && out.Datacenter != "" && out.Datacenter != c.dc {
			return c.redirect(c.link(append([]string{out.Datacenter}, c.at...)...) + withParameter(c.q, "said", "primary"))
		}
	}
	return c.showDraft(d, http.StatusOK)
}

func (c *call) showDraft(d *draft, status int) (any, error) {
	pg := &page{section: c.section(), template: "editor", static: true, samePath: []string{c.section()}, status: status, Data: d, Title: "New " + d.Noun}
	if d.Name != "" {
		pg.Title = "Edit " + d.Noun + " " + shorten(d.Name, shortText)
	}
	return c.show(pg)
}

// submit saves or deletes an object. After a failure the editor has the user's input.
func submit(c *call) (any, error) {
	d, err := c.editor()(c)
	if err == nil {
		err = c.unblocked(d.endpoint)
	}
	if err != nil {
		return c.failed(err)
	}
	f := c.r.PostForm
	deleting := f.Get("action") == "delete"
	link, said := d.list, "deleted"
	switch {
	case parse(f.Get("index")) != d.Index:
		err = errConflict
	case deleting && d.Removable():
		err = d.remove()
	case f.Get("action") == "save":
		said = "saved"
		link, err = d.save(f)
	default:
		return nil, missing("Unknown action.")
	}
	switch {
	case err == nil && d.Secret != "":
		d.Back = link
		return c.showDraft(d, http.StatusOK)
	case err == nil:
		return c.redirect(withNotice(link, said))
	case deleting && errors.Is(err, errConflict):
		return c.redirect(withNotice(d.Back, "conflict"))
	case deleting:
		return c.failed(err)
	case errors.Is(err, errConflict):
		if d, err = c.editor()(c); err != nil {
			return c.failed(err)
		}
		return c.reject(d, errConflict)
	}
	return c.reject(d, err)
}

// reject shows the editor again, with the user's input and the error.
func (c *call) reject(d *draft, err error) (any, error) {
	_, status := problemOf(err)
	if d.Conflict = errors.Is(err, errConflict); d.Conflict {
		status = http.StatusConflict
	}
	d.Error = shorten(strings.TrimSpace(err.Error()), outputLong)
	if list, ok := errors.AsType[hclconf.Errors](err); ok && len(list) > 0 {
		d.Error = shorten(list[0].Msg, outputLong) // the page names the line
	}
	for i := range d.Fields {
		f := &d.Fields[i]
		if f.Kind == "hidden" {
			continue
		}
		mine := strings.ReplaceAll(strings.Join(c.r.PostForm[f.Name], ", "), "\r\n", "\n")
		if d.Conflict && mine != f.Value {
			f.Theirs = new(f.Value)
		}
		if f.Value = mine; f.Kind == "code" {
			f.Line = errorLine(err, mine)
		}
	}
	return c.showDraft(d, status)
}

// errorLine returns the line of a text that an error is about, or 0. For errors without a
// position it is the only line with a word that the error quotes.
func errorLine(err error, code string) int {
	if list, ok := errors.AsType[hclconf.Errors](err); ok && len(list) > 0 {
		return list[0].Range.Start.Line
	}
	for _, quoted := range regexp.MustCompile(`["'](?:[\w\[\]]+\.)*([\w/*-]+)["']`).FindAllStringSubmatch(err.Error(), tagsShown) {
		if before, after, found := strings.Cut(code, quoted[1]); found && !strings.Contains(after, quoted[1]) {
			return strings.Count(before, "\n") + 1
		}
	}
	return 0
}
