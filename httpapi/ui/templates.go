package ui

import (
	"html/template"
	"io"
	"io/fs"
	"path"
	"slices"
	"strings"
	"sync"

	"consul.internal/internal/shell"
)

// readTemplates parses the shared templates. A page gets its own copy of them at its first use, because all pages together take 6 MB.
func (a *app) readTemplates() error {
	shared := []string{"pages/layout.html", "pages/parts.html", "pages/forms.html", "pages/status_parts.html", "pages/drains_section.html"}
	common := template.New("layout.html").Funcs(a.funcs()).Funcs(template.FuncMap{"shellArgs": shell.Args})
	for _, name := range shared {
		if err := parseTemplate(common, name); err != nil {
			return err
		}
	}
	names, err := fs.Glob(embedded, "pages/*.html")
	if err != nil {
		return err
	}
	for _, name := range names {
		if slices.Contains(shared, name) {
			continue
		}
		a.templates[strings.TrimSuffix(path.Base(name), ".html")] = sync.OnceValues(func() (*template.Template, error) {
			page, err := common.Clone()
			if err != nil {
				return nil, err
			}
			return page, parseTemplate(page, name)
		})
	}
	return nil
}

// execute writes the named template of a page.
func (a *app) execute(w io.Writer, page, name string, data any) error {
	t, err := a.templates[page]()
	if err != nil {
		return err
	}
	return t.ExecuteTemplate(w, name, data)
}

// parseTemplate parses the named file into t, stripping newlines and tabs to keep pages small.
// A template line that continues a sentence must therefore begin with a space.
func parseTemplate(t *template.Template, name string) error {
	data, err := embedded.ReadFile(name)
	if err != nil {
		return err
	}
	if base := path.Base(name); base != t.Name() {
		t = t.New(base)
	}
	_, err = t.Parse(strings.NewReplacer("\r", "", "\n", "", "\t", "").Replace(string(data)))
	return err
}
