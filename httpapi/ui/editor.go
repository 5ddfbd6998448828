package ui

import (
	"errors"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"consul.internal/httpapi/edge"
	"consul.internal/internal/fault"
	"consul.internal/internal/hclconf"
	"consul.internal/internal/warning"
	"consul.internal/rpc"
)

// field is an input field in an editor form.
type field struct {
	Name, Label, Hint, Value string
	Kind                     string   // "" (text), "hidden", "code", "one" or "many"
	Options                  []string // choices for the "one" and "many" kinds
	Tall                     bool     // a text field that takes several lines
	Focus                    bool     // a single-line text field that gets the initial focus
	Line                     int      // line number of the error in a "code" field, or 0
	Zone                     string   // if set, the field is a name in this DNS zone, and the page previews the full name
	Theirs                   *string  // after a conflict, the stored value if it differs from the user's
}

// Has reports whether option is selected.
func (f field) Has(option string) bool { return slices.Contains(words(f.Value), option) }

// Lines reports whether f is a multi-line text field. Such a field needs a textarea, because an input element drops line breaks.
func (f field) Lines() bool { return f.Kind == "" && (f.Tall || strings.ContainsAny(f.Value, "\r\n")) }

// words splits a list at commas and spaces.
func words(list ...string) []string {
	return strings.Fields(strings.ReplaceAll(strings.Join(list, " "), ",", " "))
}

// draft describes an object being edited: its form, and how to save or delete it.
type draft struct {
	Noun, Name string
	Action     string // URL the form posts to; "" means the current page
	Back       string // URL to return to on cancel
	Index      uint64 // modify index of the version being edited; 0 for a new object
	Fields     []field
	Variants   []choice // tabs that lead to the forms for other types of a new object; each Value is a URL
	Error      string
	Conflict   bool
	Uncertain  bool         // the write may have happened despite Error
	Secret     string       // secret of a newly created token
	Warnings   warning.List // warnings from a successful write
	Loses      string       // what else is lost when the object is deleted; optional

	list     string // URL to redirect to after a deletion
	endpoint string // equivalent API path, checked against http_config.block_endpoints
	primary  bool   // the primary datacenter stores the object
	save     func(form url.Values) (link string, err error)
	remove   func() error // optional
}

// Removable reports whether the editor offers to delete the object.
func (d *draft) Removable() bool { return d.remove != nil && d.Index != 0 }

// keepLines converts the CRLF line endings that browsers send in text fields to LF. A field that the user did not change keeps its
// original line endings.
func (d *draft) keepLines(form url.Values) {
	lines := strings.NewReplacer("\r\n", "\n", "\r", "\n")
	for _, f := range d.Fields {
		if sent := lines.Replace(form.Get(f.Name)); f.Lines() && sent == lines.Replace(f.Value) {
			form.Set(f.Name, f.Value)
		} else if f.Kind == "" && form.Has(f.Name) {
			form[f.Name][0] = sent
		}
	}
}

// errConflict indicates that the object was modified while the user was editing it.
var errConflict = errors.New("somebody else has changed it in the meantime")

// editor returns the function that loads a draft of the requested object, or nil if the section
// has no editor.
func (c *call) editor() func(*call) (*draft, error) {
	if c.section() == "acls" {
		return map[string]func(*call) (*draft, error){"tokens": tokenDraft, "policies": policyDraft, "roles": roleDraft}[c.part(1)]
	}
	if c.section() == "zones" {
		return zoneDraft
	}
	return map[string]func(*call) (*draft, error){"config": entryDraft, "queries": queryDraft, "intentions": intentionDraft}[c.section()]
}

// unblocked returns an error if the configuration blocks endpoint, the API equivalent of a form.
func (c *call) unblocked(endpoint string) error {
	if c.Blocked(endpoint) {
		return edge.Failed(http.StatusForbidden, "This change is blocked by http_config.block_endpoints of this agent.")
	}
	return nil
}

// edit renders the editor for the requested object.
func edit(c *call) (any, error) {
	d, err := c.editor()(c)
	if err != nil {
		return c.failed(err)
	}
	if d.primary { // edit in the primary datacenter: replicas lag and have different indexes
		out, err := rpc.Call(c.r.Context(), c.Caller, rpc.StatusPrimary, &rpc.PrimaryRequest{ReadOptions: c.options()})
		if err == nil && out.Datacenter != "" && out.Datacenter != c.dc {
			return c.redirect(c.link(append([]string{out.Datacenter}, c.at...)...) + withParameter(c.q, "said", "primary"))
		}
	}
	return c.showDraft(d, http.StatusOK)
}

func (c *call) showDraft(d *draft, status int) (any, error) {
	pg := &page{
		section: c.section(), template: "editor", static: true,
		samePath: []string{c.section()}, status: status, Data: d, Title: "New " + d.Noun,
	}
	if d.Name != "" {
		pg.Title = "Edit " + d.Noun + " " + shorten(d.Name, shortText)
	}
	return c.show(pg)
}

// submit saves or deletes an object. If saving fails, it redisplays the editor with the user's
// input.
func submit(c *call) (any, error) {
	d, err := c.editor()(c)
	if err == nil {
		err = c.unblocked(d.endpoint)
	}
	if err != nil {
		return c.failed(err)
	}
	f := c.r.PostForm
	d.keepLines(f)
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
	case err == nil && (d.Secret != "" || len(d.Warnings) > 0):
		d.Back = link
		return c.showDraft(d, http.StatusOK)
	case err == nil && len(warning.From(c.w.Header())) > 0:
		return c.redirect(withNotice(link, "warned"))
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
	d.Uncertain = fault.Of(err) == fault.Unknown
	if d.Conflict = errors.Is(err, errConflict); d.Conflict {
		status = http.StatusConflict
	}
	d.Error = shorten(strings.TrimSpace(err.Error()), outputLong)
	if list, ok := errors.AsType[hclconf.Errors](err); ok && len(list) > 0 {
		d.Error = shorten(list[0].Msg, outputLong) // omit the position; the page shows the line number separately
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
		f.Value = mine
		if f.Kind == "code" {
			f.Line = errorLine(err, mine)
		}
	}
	return c.showDraft(d, status)
}

// errorLine returns the line number in code that err refers to, or 0 if unknown. If err has no
// position, errorLine looks for a word quoted in the message that occurs exactly once in code.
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
