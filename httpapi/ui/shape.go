package ui

import (
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"consul.internal/httpapi/edge"
	"consul.internal/internal/shape"
)

const (
	// maxParameters limits the query string of a page in bytes, because each of its links repeats it.
	maxParameters = 4 << 10
	// maxPath and maxSegments limit the path of a page, which has a link for each folder of a key.
	maxPath, maxSegments = 4 << 10, 64
	// maxFields limits the fields of a form in bytes, except for the one with the document or value.
	maxFields = 64 << 10
	// maxUnencoded limits the characters that browsers percent-encode in a form. A refused form is
	// shown again, and HTML needs five bytes for each.
	maxUnencoded = 32 << 10
)

// checkAddress returns an error if the address of a page is too long to be repeated in its links.
func checkAddress(r *http.Request, q url.Values) error {
	if len(url.PathEscape(r.URL.Path)) > maxPath || strings.Count(r.URL.Path, "/") > maxSegments {
		return edge.BadRequest(fmt.Sprintf("the path of a web page may have at most %d bytes and %d segments; use the HTTP API",
			maxPath, maxSegments))
	}
	most := maxParameters
	if strings.HasSuffix(r.URL.Path, "/.login") { // ?next holds the address of another page
		most += 2 * (maxPath + maxParameters)
	}
	if len(q.Encode()) > most {
		return edge.BadRequest(fmt.Sprintf("the parameters of this web page may have at most %d bytes; shorten the search", most))
	}
	return nil
}

// readForm sets r.PostForm.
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
		for _, v := range values {
			size += len(name) + len(v)
		}
	}
	if size > maxFields {
		return edge.BadRequest(fmt.Sprintf("the short fields of a form may have at most %d bytes together", maxFields))
	}
	return nil
}
