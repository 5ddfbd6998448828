package catalog

import (
	"slices"
	"strings"

	"consul.internal/internal/redact"
)

// HiddenValue replaces the values of a check's headers, its body and the query of its URL for a token that may only read the check.
const HiddenValue = "<hidden>"

// HasSecrets reports whether d has headers, a body, or a URL with credentials, a query or a fragment.
func (d *CheckDefinition) HasSecrets() bool {
	return len(d.Header) > 0 || d.Body != "" || (d.HTTP != "" && redact.URL(d.HTTP) != d.HTTP)
}

// HasPlaceholder reports whether d contains a placeholder of Check.WithoutSecrets. Writing such a definition would destroy the secret.
func (d *CheckDefinition) HasPlaceholder() bool {
	for _, values := range d.Header {
		if slices.Contains(values, HiddenValue) {
			return true
		}
	}
	return d.Body == HiddenValue || strings.HasSuffix(d.HTTP, "?"+HiddenValue) || redact.Masked(d.HTTP)
}

// ShownOutput returns the output without the secrets of the check's URL, which monitors such as consul-esm quote.
func (c *Check) ShownOutput() string { return redact.URLIn(c.Definition.HTTP, c.Output) }

// WithoutSecrets returns a copy of c that has placeholders instead of secrets. The names of the headers stay.
func (c *Check) WithoutSecrets() *Check {
	out := *c
	d := &out.Definition
	out.Output, d.HTTP = c.ShownOutput(), redact.URL(d.HTTP)
	if strings.ContainsAny(c.Definition.HTTP, "?#") {
		d.HTTP = strings.TrimRight(d.HTTP, "?#") + "?" + HiddenValue
	}
	if d.Body != "" {
		d.Body = HiddenValue
	}
	if len(d.Header) > 0 {
		d.Header = make(map[string][]string, len(d.Header))
		for name := range c.Definition.Header {
			d.Header[name] = []string{HiddenValue}
		}
	}
	return &out
}
