// Package warning reports accepted input without effect.
//
// The code that knows the input returns a List. An HTTP handler adds it to its response, the HTTP
// server logs what the response carries, and commands print it on standard error.
package warning

import (
	"fmt"
	"net/http"
	"strings"
	"unicode"
)

// Header is the response header that carries warnings, one in each value.
const Header = "X-Consul-Warning"

// Limits that keep a response's headers within the 4 KiB that proxies accept by default.
const (
	maxWarnings = 8
	maxBytes    = 384
)

// Warning names an object, the part of it that has no effect, and what to do.
type Warning string

// List holds the warnings about one write: the first maxWarnings, and then one that says that there are more.
type List []Warning

// Addf appends a warning as one line of at most maxBytes.
func (l *List) Addf(format string, args ...any) {
	switch {
	case len(*l) == maxWarnings:
		*l = append(*l, "further warnings are left out")
	case len(*l) < maxWarnings:
		text := strings.Map(printable, fmt.Sprintf(format, args...))
		*l = append(*l, Warning(strings.ToValidUTF8(text[:min(len(text), maxBytes)], "")))
	}
}

func printable(r rune) rune {
	if unicode.IsPrint(r) {
		return r
	}
	return '?'
}

// AddTo adds the warnings to the headers of a response.
func (l List) AddTo(h http.Header) {
	for _, w := range l {
		h.Add(Header, string(w))
	}
}

// From returns the warnings in the headers of a response.
func From(h http.Header) (l List) {
	for _, text := range h[Header] {
		l.Addf("%s", text)
	}
	return l
}
