package ca

import (
	"crypto/x509"
	"net/url"
	"strings"
	"unicode/utf8"

	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
)

// maxName is the maximum length of a service or node name. Even when fully escaped, the SPIFFE ID
// stays below the 2,048 bytes that every implementation accepts.
const maxName = 512

// The parts of a SPIFFE ID's path that precede and follow the datacenter name.
const (
	servicePrefix, serviceInfix = "/ns/default/dc/", "/svc/"
	agentPrefix, agentInfix     = "/agent/client/dc/", "/id/"
)

// TrustSuffix is appended to the cluster ID to form the trust domain, regardless of the DNS domain.
const TrustSuffix = ".consul"

// ID is the identity in a leaf certificate. Either Service or Agent is set.
type ID struct {
	TrustDomain, Datacenter string
	Service                 string
	Agent                   string // node name of a client agent
}

// URI returns the SPIFFE ID.
func (id ID) URI() *url.URL {
	path, name := servicePrefix+id.Datacenter+serviceInfix, id.Service
	if id.Agent != "" {
		path, name = agentPrefix+id.Datacenter+agentInfix, id.Agent
	}
	return &url.URL{Scheme: "spiffe", Host: id.TrustDomain, Path: path + name, RawPath: path + url.PathEscape(name)}
}

// IDOf returns the identity in a certificate. It does not verify the certificate.
func IDOf(c *x509.Certificate) (ID, error) { return ParseID(c.URIs) }

// ParseID extracts the identity from the URI SANs of a certificate or signing request.
func ParseID(uris []*url.URL) (ID, error) {
	if len(uris) != 1 {
		return ID{}, fault.Newf(fault.Invalid, "a certificate of the mesh has exactly one URI, its SPIFFE ID; this one has %d", len(uris))
	}
	u := uris[0]
	id := ID{TrustDomain: strings.ToLower(u.Host)}
	if rest, ok := strings.CutPrefix(u.Path, servicePrefix); ok {
		id.Datacenter, id.Service, _ = strings.Cut(rest, serviceInfix)
	} else if rest, ok := strings.CutPrefix(u.Path, agentPrefix); ok {
		id.Datacenter, id.Agent, _ = strings.Cut(rest, agentInfix)
	}
	wellFormed := u.Scheme == "spiffe" && u.Host != "" && u.User == nil && u.RawQuery+u.Fragment == ""
	if !wellFormed || CheckName(id.Datacenter) != nil || CheckName(id.Service+id.Agent) != nil {
		return ID{}, fault.Newf(fault.Invalid, "SPIFFE ID is not in the expected format: %.200q", u.String())
	}
	return id, nil
}

// CheckName returns an error if a name cannot be part of a SPIFFE ID.
func CheckName(name string) error {
	switch {
	case name == "":
		return fault.Newf(fault.Invalid, "the certificate needs the name of a service or agent")
	case len(name) > maxName:
		return fault.Newf(fault.Invalid, "the name %.40q… is too long for a certificate: %d bytes, at most %d", name, len(name), maxName)
	case strings.Contains(name, "/"), name == ".", name == "..", !utf8.ValidString(name), !catalog.Printable(name):
		return fault.Newf(fault.Invalid,
			"the name %q cannot be part of a SPIFFE ID: use UTF-8 without slashes and control characters, and not only dots", name)
	}
	return nil
}

// CheckDNSName returns an error if name is not allowed in a leaf certificate. It rejects every
// name that matches server.DATACENTER.DOMAIN, for any datacenter.
func CheckDNSName(name, domain string) error {
	host := strings.ToLower(strings.TrimSuffix(name, "."))
	if below, ok := strings.CutSuffix(host, "."+strings.ToLower(strings.Trim(domain, "."))); ok {
		labels := strings.Split(below, ".")
		if i := len(labels) - 2; i >= 0 && (labels[i] == "server" || labels[i] == "*") {
			return fault.Newf(fault.Invalid,
				"the DNS name %q is reserved for servers, which get their certificates from the authority in ca_file: remove it", name)
		}
	}
	if len(host) > 253 || !catalog.Resolvable(strings.TrimPrefix(host, "*.")) {
		return fault.Newf(fault.Invalid, "%.260q is not a DNS name: use letters, digits, hyphens and dots", name)
	}
	return nil
}

// Disabled returns the error that mesh operations fail with when connect.enabled is false.
// Clients match on its text.
func Disabled() error {
	return fault.Newf(fault.Conflict, "Connect must be enabled in order to use this endpoint")
}
