package kubernetes

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"strings"
)

// Config is the configuration of an auth method of type kubernetes.
type Config struct {
	Host              string // host, host:port or URL of the API server
	CACert            string // PEM; if empty, the system roots are used
	ServiceAccountJWT string // token for requests to the API server

	// These settings exist only in Consul Enterprise and must be left unset.
	MapNamespaces            bool
	ConsulNamespacePrefix    string
	ConsulNamespaceOverrides map[string]string
}

// readConfig decodes and validates a configuration. It does not connect to the API server,
// which may be installed later.
func readConfig(in map[string]any) (*Config, *url.URL, error) {
	text, err := json.Marshal(in)
	if err != nil {
		return nil, nil, err
	}
	c := new(Config)
	d := json.NewDecoder(bytes.NewReader(text))
	d.DisallowUnknownFields()
	if err := d.Decode(c); err != nil {
		return nil, nil, err
	}
	switch {
	case c.Host == "":
		return nil, nil, errors.New("Config.Host is required: set it to the address of the Kubernetes API server")
	case c.ServiceAccountJWT == "":
		return nil, nil, errors.New("Config.ServiceAccountJWT is required: set it to the token of a service account that may review tokens")
	case !isJWT(c.ServiceAccountJWT):
		return nil, nil, errors.New(
			"Config.ServiceAccountJWT is not a valid JWT: set it to the token of a service account, without base64 encoding")
	case c.MapNamespaces, c.ConsulNamespacePrefix != "", len(c.ConsulNamespaceOverrides) > 0:
		return nil, nil, errors.New(
			"Config.MapNamespaces, ConsulNamespacePrefix and ConsulNamespaceOverrides cannot be set: " +
				"Namespaces are a Consul Enterprise feature")
	}
	at := c.Host
	if !strings.Contains(at, "://") {
		at = "https://" + at
	}
	host, err := url.Parse(at)
	if err != nil {
		return nil, nil, fmt.Errorf("Config.Host: %w", err)
	}
	switch {
	case host.Scheme != "https":
		return nil, nil, fmt.Errorf("Config.Host %q: use https, because service account tokens are secrets", c.Host)
	case host.Hostname() == "" || host.User != nil || host.RawQuery != "" || host.Fragment != "":
		return nil, nil, errors.New("Config.Host must be a host, host:port or the URL of the Kubernetes API server")
	}
	return c, host, nil
}

// isJWT reports whether text looks like a signed JWT: three dot-separated base64url parts.
func isJWT(text string) bool {
	parts := strings.Split(text, ".")
	for _, part := range parts {
		if _, err := base64.RawURLEncoding.Strict().DecodeString(part); err != nil || part == "" || strings.ContainsAny(part, "\r\n") {
			return false
		}
	}
	return len(parts) == 3
}
