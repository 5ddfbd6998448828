package ui

import (
	"html/template"
	"io/fs"
	"path"
	"slices"
	"strings"

	"consul.internal/internal/shell"
)

// readTemplates parses each page's template together with the shared templates.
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
		page, err := common.Clone()
		if err != nil {
			return err
		}
		if err := parseTemplate(page, name); err != nil {
			return err
		}
		a.templates[strings.TrimSuffix(path.Base(name), ".html")] = page
	}
	return nil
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
