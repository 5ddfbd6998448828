package ui

import (
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"consul.internal/acl"
	"consul.internal/httpapi/edge"
	"consul.internal/internal/fields"
	"consul.internal/internal/shape"
)

const (
	// maxParameters is the maximum length in bytes of a page's query string, which is repeated in each link on the page.
	maxParameters = 4 << 10
	// maxPath and maxSegments limit a page's URL path, because a KV page has a breadcrumb link for each path segment.
	maxPath, maxSegments = 4 << 10, 64
	// maxFields limits the total size in bytes of a form's fields. The "value" field, which holds a document or KV value, is not
	// counted.
	maxFields = 64 << 10
	// maxUnencoded limits how many raw quotes, angle brackets and NULs a form may contain. The limit bounds the page that
	// redisplays a rejected form, where HTML escaping expands each such character to up to five bytes. Browsers are not affected,
	// because they percent-encode these characters.
	maxUnencoded = 32 << 10
)

// checkAddress returns an error if a page's URL is too long to be repeated in the page's links.
func checkAddress(r *http.Request, q url.Values) error {
	if len(url.PathEscape(r.URL.Path)) > maxPath || strings.Count(r.URL.Path, "/") > maxSegments {
		return edge.BadRequest(fmt.Sprintf("the path of a web page may have at most %d bytes and %d segments; use the HTTP API",
			maxPath, maxSegments))
	}
	most := maxParameters
	if strings.HasSuffix(r.URL.Path, "/.login") { // ?next holds the URL of another page
		most += 2 * (maxPath + maxParameters)
	}
	if strings.HasSuffix(r.URL.Path, "/lookups") && q.Has("brief") { // it has all names of a preview
		most *= 4
	}
	if strings.HasSuffix(r.URL.Path, acl.CallbackPath) { // a provider's code can be long, and no page repeats it
		return nil
	}
	if len(q.Encode()) > most {
		return edge.BadRequest(fmt.Sprintf("the parameters of this web page may have at most %d bytes; shorten the search", most))
	}
	return nil
}

// readForm parses the request body into r.PostForm, and enforces the size limits for forms.
func readForm(r *http.Request) error {
	body, err := edge.Body(r)
	if err != nil {
		return err
	}
	text := string(body)
	if err := shape.Parameters(text); err != nil {
		return err
	}
	unencoded := 0
	for _, c := range []string{`"`, "'", "<", ">", "\x00"} {
		unencoded += strings.Count(text, c)
	}
	if unencoded > maxUnencoded {
		return edge.BadRequest("the form is not percent-encoded; encode it as a browser does")
	}
	r.PostForm = url.Values{}
	if kind, _, _ := strings.Cut(r.Header.Get("Content-Type"),
		";"); !strings.EqualFold(strings.TrimSpace(kind), "application/x-www-form-urlencoded") {
		return nil
	}
	if r.PostForm, err = url.ParseQuery(text); err != nil {
		return edge.BadRequest("the form could not be read; send it again")
	}
	size := -len(r.PostForm.Get("value"))
	for name, values := range r.PostForm {
		if fields.MeansDryRun(name) {
			return edge.BadRequest("a form has no dry run, so nothing was done; use the command or the HTTP API")
		}
		for _, v := range values {
			size += len(name) + len(v)
		}
	}
	if size > maxFields {
		return edge.BadRequest(fmt.Sprintf("the short fields of a form may have at most %d bytes together", maxFields))
	}
	return nil
}
