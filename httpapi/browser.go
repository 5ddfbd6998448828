package httpapi

import (
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"

	"consul.internal/httpapi/edge"
)

// hostNames are the names under which clients may reach the agent, in addition to IP
// addresses and local names (see isLocalName).
type hostNames struct {
	Node    string   // node name
	Domains []string // DNS zones of the agent
	Allowed []string // http_config.allowed_hosts: a name, "*.zone", or "*"
}

// Check rejects requests that a third-party web page could make through a browser: those with an
// unrecognized Host header (DNS rebinding), and cross-site writes. Non-browser clients need no
// special headers.
func (n *hostNames) Check(r *http.Request) error {
	if overTCP(r) && !n.knowsHost(r.Host) {
		return edge.Failed(http.StatusForbidden, fmt.Sprintf(
			"The name %q is not one of this agent's (http_config.allowed_hosts). "+
				"Ask by IP address, by a name under the agent's domain, or add the name to http_config { allowed_hosts = [...] }.",
			shortened(r.Host)))
	}
	switch r.Method {
	case http.MethodGet, http.MethodHead, http.MethodOptions:
		return nil
	}
	for _, site := range r.Header.Values("Sec-Fetch-Site") {
		if strings.EqualFold(strings.TrimSpace(site), "cross-site") {
			return edge.Failed(http.StatusForbidden, "Writes out of another site are refused (Sec-Fetch-Site: cross-site).")
		}
	}
	for _, origin := range r.Header.Values("Origin") {
		if !n.ownOrigin(origin, r.Host) {
			return edge.Failed(http.StatusForbidden, fmt.Sprintf(
				"Writes out of another site are refused (Origin: %s). "+
					"Where this agent stands behind that name, add it to http_config { allowed_hosts = [...] }.", shortened(origin)))
		}
	}
	return nil
}

// overTCP reports whether r arrived over TCP. Unix sockets and in-process handlers are out of
// reach of browsers, and their clients send arbitrary Host headers.
func overTCP(r *http.Request) bool {
	switch r.Context().Value(http.LocalAddrContextKey).(type) {
	case nil, *net.UnixAddr:
		return false
	}
	return true
}

// maxShownName limits how many bytes of a client-supplied name are echoed in an error.
const maxShownName = 100

func shortened(s string) string {
	if len(s) > maxShownName {
		return s[:maxShownName] + "..."
	}
	return s
}

// knowsHost reports whether a Host header names this agent.
func (n *hostNames) knowsHost(hostport string) bool {
	host := hostOf(hostport)
	if host == "" && hostport == "" {
		return true // HTTP/1.0, which browsers do not use
	}
	if _, err := netip.ParseAddr(host); err == nil {
		return true
	}
	if host == "" {
		return false
	}
	if isLocalName(host) || strings.EqualFold(host, strings.TrimSuffix(n.Node, ".")) {
		return true
	}
	for _, domain := range n.Domains {
		if domain = strings.ToLower(strings.Trim(domain, ".")); domain != "" && inDomain(host, domain) {
			return true
		}
	}
	return slices.Contains(n.Allowed, "*") || n.allows(host)
}

// isLocalName reports whether host is a name that no public DNS zone can contain, and that only the machine, its container
// engine or its Kubernetes cluster resolves. An attacker cannot point such a name at the agent.
func isLocalName(host string) bool {
	switch host {
	case "host.docker.internal", "host.containers.internal":
		return true
	}
	return !strings.Contains(host, ".") || inDomain(host, "localhost") || inDomain(host, "svc.cluster.local")
}

// allows reports whether host matches an entry in allowed_hosts.
func (n *hostNames) allows(host string) bool {
	return slices.ContainsFunc(n.Allowed, func(name string) bool {
		if zone, below := strings.CutPrefix(name, "*."); below {
			return inDomain(host, strings.ToLower(zone)) && len(host) > len(zone)
		}
		return strings.EqualFold(host, name)
	})
}

// inDomain reports whether host equals domain or is a subdomain of it.
func inDomain(host, domain string) bool {
	return host == domain || strings.HasSuffix(host, "."+domain)
}

// hostOf returns the lower-cased host from a Host header, stripped of any port, brackets,
// IPv6 zone and trailing dot.
func hostOf(hostport string) string {
	host := hostport
	if h, _, err := net.SplitHostPort(hostport); err == nil {
		host = h
	}
	host = strings.TrimSuffix(strings.TrimPrefix(host, "["), "]")
	host, _, _ = strings.Cut(host, "%")
	return strings.ToLower(strings.TrimSuffix(host, "."))
}

// ownOrigin reports whether origin belongs to this agent, that is, whether it matches the
// request's host and port or an entry in allowed_hosts. A different port on the same machine
// counts as a different site.
func (n *hostNames) ownOrigin(origin, host string) bool {
	u, err := url.Parse(strings.TrimSpace(origin))
	if err != nil || u.Host == "" || (u.Scheme != "http" && u.Scheme != "https") {
		return false // includes "null", which hides the origin
	}
	return strings.EqualFold(withPort(u.Host, u.Scheme), withPort(host, u.Scheme)) || n.allows(hostOf(u.Host))
}

// withPort adds the default port of scheme if host has none.
func withPort(host, scheme string) string {
	if _, port, err := net.SplitHostPort(host); err == nil && port != "" {
		return host
	}
	port := "80"
	if scheme == "https" {
		port = "443"
	}
	return net.JoinHostPort(hostOf(host), port)
}
