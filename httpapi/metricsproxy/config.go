package metricsproxy

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"path"
	"strings"
	"time"

	"golang.org/x/net/http/httpguts"

	"consul.internal/internal/fault"
)

const (
	// timeout bounds a request to the metrics database.
	timeout = 30 * time.Second
	// maxResponse is the maximum response size. It allows for a hundred series of 11,000 points
	// each, which is Prometheus's per-series limit.
	maxResponse = 32 << 20
	// maxHeader is the maximum size of a response's headers.
	maxHeader = 64 << 10
	// maxConcurrent limits concurrent requests, to protect the metrics database.
	maxConcurrent = 16
	// maxLink is the maximum length of a dashboard URL. Most servers reject longer URLs.
	maxLink = 8 << 10
)

// Config specifies where the metrics proxy forwards requests, and which paths it allows.
type Config struct {
	// Base is the URL of the metrics database; "" disables the proxy.
	Base string
	// Paths lists the exact paths, relative to Base, that clients may request.
	Paths []string
	// Header is added to each forwarded request. Its keys are in canonical form.
	Header http.Header
}

// DefaultPaths returns the Prometheus API paths needed to draw charts.
func DefaultPaths() []string { return []string{"/api/v1/query_range", "/api/v1/query"} }

func (c *Config) Validate() error {
	if c.Base == "" {
		return nil
	}
	if err := CheckBase(c.Base); err != nil {
		return fault.InKey("ui_config.metrics_proxy.base_url", "ui_config.metrics_proxy.base_url: %w", err)
	}
	for _, p := range c.Paths {
		if err := CheckPath(p); err != nil {
			return fault.InKey("ui_config.metrics_proxy.path_allowlist", "ui_config.metrics_proxy.path_allowlist: %w", err)
		}
	}
	for name, values := range c.Header {
		for _, v := range values {
			if err := CheckHeader(name, v); err != nil {
				return fault.InKey("ui_config.metrics_proxy.add_headers", "ui_config.metrics_proxy.add_headers: %w", err)
			}
		}
	}
	return nil
}

// CheckBase validates a base URL. The error omits the URL, which may contain a password.
func CheckBase(text string) error {
	u, err := url.Parse(text)
	switch {
	case err != nil, u.Scheme != "http" && u.Scheme != "https", u.Hostname() == "":
		return errors.New("the metrics server's address must be a URL with http or https, such as http://prometheus.example.com:9090")
	case u.RawQuery != "" || u.ForceQuery || u.Fragment != "":
		return errors.New("the metrics server's URL must not contain ? or #, because paths are appended to it")
	}
	return nil
}

// CheckPath validates an allowlist entry. The path must be clean and need no escaping, because
// it is compared with request paths byte for byte.
func CheckPath(text string) error {
	whole := text
	if len(text) > 1 && text[len(text)-1] == '/' {
		whole = text[:len(text)-1]
	}
	if text == "" || text[0] != '/' || path.Clean(whole) != whole || (&url.URL{Path: text}).EscapedPath() != text {
		return fmt.Errorf(
			"%q is not a path such as /api/v1/query: it must begin with a slash and must not contain .. "+
				"or characters that are escaped with %%", text)
	}
	return nil
}

// CheckHeader validates a header's name and value. The error omits the value, which may be a
// secret.
func CheckHeader(name, text string) error {
	if before, _, whole := strings.Cut(name, ":"); whole {
		return fmt.Errorf("the name of the header %q for the metrics server is followed by a colon: give the value separately", before)
	}
	if !httpguts.ValidHeaderFieldName(name) {
		return fmt.Errorf("%q is not a valid name of a header for the metrics server: use letters, digits and hyphens", name)
	}
	if !httpguts.ValidHeaderFieldValue(text) {
		return fmt.Errorf("the value of the header %s for the metrics server has characters that are not allowed in a header", name)
	}
	return nil
}
