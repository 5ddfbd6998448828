package dns

import (
	"context"
	"net/http"

	"consul.internal/dnsserver/recurse"
	"consul.internal/httpapi/edge"
)

// Prober reports on the recursors and the servers of the forwarded zones. A reader needs agent:read.
type Prober interface {
	Upstreams(context.Context) []recurse.Status
	ProbeUpstreams(context.Context) ([]recurse.Status, error)
}

// Upstreams returns a handler that lists the upstream DNS servers. With probe it asks each of them first. The caller must enforce
// authorization.
func Upstreams(dns Server, probe bool) edge.Handler {
	a := handlers{dns}
	return func(_ http.ResponseWriter, r *http.Request) (any, error) {
		if err := a.checkEnabled(); err != nil {
			return nil, err
		}
		if probe {
			return dns.ProbeUpstreams(r.Context())
		}
		return dns.Upstreams(r.Context()), nil
	}
}
