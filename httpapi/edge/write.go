package edge

import (
	"bytes"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"consul.internal/internal/cpu"
	"consul.internal/internal/fields"
	"consul.internal/internal/hclconf"
	"consul.internal/internal/warning"
)

// Write declares what a route understands in a request with another method than GET. The server refuses a request that has more,
// if that could have been a limit.
type Write struct {
	// Method and Suffix select the requests. Suffix is the end of a path below the route's.
	Method, Suffix string
	// Body is nil if the body is data, or if the handler's decoder applies all rules.
	Body *fields.Place
	// Parameters are those that the handler reads, beside the common ones. Others are ignored unless Strict is set.
	Parameters []string
	Strict     bool
	// Text is a parameter with free text. If a client has not escaped that text, it is lost, and the request still takes effect.
	Text string
	// ReadOnly is set if the request changes nothing. Only its body is checked.
	ReadOnly bool
}

// NoBody describes a request whose body is not read.
type NoBody struct{}

// Consuls declares a write on one of Consul's routes, with a body of type T.
func Consuls[T any](unknown fields.Rule) Write { return Write{Body: fields.Of[T](unknown)} }

// Bare declares a write on one of Consul's routes that has no body.
func Bare() Write { return Consuls[NoBody](fields.Warn) }

// WithText is like Bare, for a route whose only further parameter has free text.
func WithText(parameter string) Write {
	w := Bare()
	w.Text = parameter
	return w
}

// Own declares a write on a route that Consul lacks, with a body of type T.
func Own[T any](unknown fields.Rule, parameters ...string) Write {
	return Write{Body: fields.Of[T](unknown), Parameters: parameters, Strict: true}
}

// OwnBare declares a write on a route that Consul lacks, and that has no body.
func OwnBare(parameters ...string) Write { return Own[NoBody](fields.RefuseZero, parameters...) }

// Question declares a request that changes nothing, on a route that Consul lacks.
func Question[T any]() Write { return Write{Body: fields.Of[T](fields.RefuseZero), ReadOnly: true} }

// For restricts w to one method.
func (w Write) For(method string) Write {
	w.Method = method
	return w
}

// Below restricts w to the paths with a suffix.
func (w Write) Below(suffix string) Write {
	w.Suffix = suffix
	return w
}

// Takes declares the route's writes. The first one that selects a request applies to it.
func (rt Route) Takes(writes ...Write) Route {
	rt.Writes = writes
	return rt
}

// TakesObject declares a route of Consul on which PUT stores an object and DELETE has no body.
func (rt Route) TakesObject(put ...Write) Route {
	return rt.Takes(append([]Write{Bare().For(http.MethodDelete)}, put...)...)
}

// WriteOf returns the declaration for a request. ok is false if the route has none.
func (rt Route) WriteOf(method, path string) (_ Write, ok bool) {
	below := strings.TrimSuffix(strings.TrimPrefix(path, rt.Path), "/")
	for _, w := range rt.Writes {
		if (w.Method == "" || w.Method == method) && strings.HasSuffix(below, w.Suffix) {
			return w, true
		}
	}
	return Write{}, false
}

// CheckWrite returns an error if carrying out r could do more than was asked, and adds warnings to h for the parts that are
// ignored. It may replace the body of r by one with the same meaning.
func (rt Route) CheckWrite(h http.Header, r *http.Request) error {
	if r.Method == http.MethodGet {
		return nil
	}
	w, ok := rt.WriteOf(r.Method, r.URL.Path)
	if !ok {
		return fmt.Errorf("%s %s does not declare what it understands; please report this bug", r.Method, rt.Path)
	}
	if err := w.checkParameters(h, r); err != nil || w.Body == nil {
		return err
	}
	body, err := Body(r)
	if err != nil || len(bytes.TrimSpace(body)) == 0 {
		return err
	}
	result, err := cpu.Compute(r.Context(), DecodeSize(r), func() (fields.Result, error) { return w.Body.Check(body) })
	switch {
	case errors.Is(err, fields.ErrNotJSON) && !(w.Strict && w.Body.Empty()):
		return nil // the handler's decoder explains it, or Consul ignores this body too
	case err != nil:
		return DecodeFailed(err)
	case result.Renamed != nil:
		r.Body = BufferedBody(result.Renamed)
	}
	result.Warnings.AddTo(h)
	return nil
}

// commonParameters are accepted on every route, because clients add them to all requests.
var commonParameters = []string{"dc", "datacenter", "token", "pretty", "ns", "partition", "stale", "consistent", "wait", "relay-factor"}

func (w Write) checkParameters(h http.Header, r *http.Request) error {
	if w.ReadOnly {
		return nil
	}
	inText, lost := false, false // a raw "&" continues the text in the next pair
	for pair := range strings.SplitSeq(r.URL.RawQuery, "&") {
		rawName, rawValue, _ := strings.Cut(pair, "=")
		name, badName := url.QueryUnescape(rawName)
		value, badValue := url.QueryUnescape(rawValue)
		malformed := badName != nil || badValue != nil || strings.Contains(pair, ";")
		inText = inText || (w.Text != "" && name == w.Text)
		switch {
		case malformed && inText && !hidesLimit(pair):
			lost = true
		case malformed: // the message omits the pair, which may have a token
			return BadRequest(`Invalid query string: separate parameters with "&", and write ";" as %3B and "%" as %25`)
		case w.Strict && slices.Contains(w.Parameters, name) && Parameter(r, name) != value:
			return BadRequest(fmt.Sprintf("Invalid query parameter: %q - it is repeated with another value, but can have only one", name))
		case pair == "" || slices.Contains(commonParameters, name) || slices.Contains(w.Parameters, name):
		case fields.MeansDryRun(name) && !slices.Contains(w.Parameters, "dry-run"):
			if dry, err := strconv.ParseBool(value); dry || err != nil || w.Strict {
				return BadRequest(fmt.Sprintf("Invalid query parameter: %.64q - this route has no parameter for a dry run, so nothing was done", name))
			}
		case w.Strict:
			return BadRequest(fmt.Sprintf("Invalid query parameter: %.64q - %s", name, w.hint(name)))
		}
	}
	if lost {
		var warnings warning.List
		warnings.Addf(`ignored text of the parameter %s that is not escaped: write ";" as %%3B, "&" as %%26 and "%%" as %%25`, w.Text)
		warnings.AddTo(h)
	}
	return nil
}

// hidesLimit reports whether a malformed pair may have been meant to select a token or a tenant, or to ask for a dry run.
func hidesLimit(pair string) bool {
	return slices.ContainsFunc(strings.Split(pair, ";"), func(part string) bool {
		name, _, hasValue := strings.Cut(part, "=")
		return fields.MeansDryRun(name) || (hasValue && slices.Contains([]string{"token", "ns", "partition"}, name))
	})
}

// hint tells the sender of an unknown parameter what to send.
func (w Write) hint(name string) string {
	known := slices.Concat(w.Parameters, commonParameters)
	if near := hclconf.Nearest(strings.ToLower(name), known); near != "" {
		return fmt.Sprintf("the nearest known parameter is %q", near)
	}
	return "the known parameters are " + strings.Join(known, ", ")
}
