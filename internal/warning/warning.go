// Package warning tells users about input that was accepted but has no effect.
//
// The code that interprets the input returns a List. The HTTP handler adds the warnings to its response, the HTTP server logs them,
// and CLI commands print them on standard error.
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

// Warning is a message that says which part of an object has no effect, and what to do about it.
type Warning string

// List holds the warnings about one write. After maxWarnings entries, a final entry says that further warnings were omitted.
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

// Full reports whether further warnings would be dropped.
func (l List) Full() bool { return len(l) > maxWarnings }

// AddTo adds the warnings to the headers of a response, whose earlier warnings count towards the limit.
func (l List) AddTo(h http.Header) {
	all := From(h)
	earlier := len(all)
	for _, w := range l {
		all.Addf("%s", w)
	}
	for _, w := range all[earlier:] {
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
