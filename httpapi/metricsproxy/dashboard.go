package metricsproxy

import (
	"errors"
	"fmt"
	"net/url"
	"strings"
)

// Link expands template into a service's dashboard URL, or returns "" if the URL would be too
// long. Namespace, partition and unknown placeholders expand to the empty string.
func Link(template, datacenter, service string) string {
	text := fill(template, func(name string) string {
		switch name {
		case "Datacenter":
			return escape(datacenter)
		case "Service.Name":
			return escape(service)
		}
		return ""
	})
	if len(text) > maxLink {
		return ""
	}
	return text
}

// fill replaces each {{name}} in template with value(name).
func fill(template string, value func(name string) string) string {
	var b strings.Builder
	for {
		before, rest, opened := strings.Cut(template, "{{")
		name, after, closed := strings.Cut(rest, "}}")
		if !opened || !closed {
			b.WriteString(template)
			return b.String()
		}
		b.WriteString(before)
		b.WriteString(value(strings.TrimSpace(name)))
		template = after
	}
}

// escape escapes a value for any part of a URL.
func escape(text string) string {
	return strings.ReplaceAll(url.QueryEscape(text), "+", "%20")
}

// CheckDashboard validates a dashboard URL template. Because services choose their own names, it
// rejects templates in which the service name could determine the link's top-level domain or port.
func CheckDashboard(template string) error {
	one, err := url.Parse(Link(template, "dc", "one"))
	if err != nil || (one.Scheme != "http" && one.Scheme != "https") || one.Hostname() == "" {
		return fmt.Errorf(
			"the dashboard template %q is not a URL with http or https, "+
				"such as https://grafana.example.com/d/x?var-service={{Service.Name}}", template)
	}
	two, err := url.Parse(Link(template, "dc", "two"))
	if err != nil || topLevelDomain(one) != topLevelDomain(two) || one.Port() != two.Port() {
		return errors.New(
			"{{Service.Name}} cannot be the end of a host's name: a service could choose the host that the link leads to; " +
				"move it into the path or query of the dashboard template")
	}
	return nil
}

// topLevelDomain returns the last label of the URL's host name.
func topLevelDomain(u *url.URL) string {
	host := u.Hostname()
	return host[strings.LastIndexByte(host, '.')+1:]
}
