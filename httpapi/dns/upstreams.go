package dns

import (
	"context"
	"net/http"

	"consul.internal/acl"
	"consul.internal/dnsserver/recurse"
	"consul.internal/httpapi/edge"
	"consul.internal/model/dnszone"
)

// Prober reports the status of the upstream DNS servers: the recursors and the servers of forwarded zones. Show the data only to
// tokens with agent:read.
type Prober interface {
	Upstreams(context.Context) []recurse.Status
	ProbeUpstreams(context.Context) ([]recurse.Status, error)
	ProbeDNSSEC(context.Context, []recurse.Status)
}

// Upstreams returns a handler that lists the upstream DNS servers. If probe is set, the handler first sends a test query to each
// server. The caller must enforce agent:read.
func Upstreams(b *edge.Base, dns Server, probe bool) edge.Handler {
	a := handlers{dns}
	return func(_ http.ResponseWriter, r *http.Request) (any, error) {
		if err := a.checkEnabled(); err != nil {
			return nil, err
		}
		who, err := b.Principal(r)
		if err != nil {
			return nil, err
		}
		reads := func(what acl.Resource, name string) bool { return who.Allowed(what, name, acl.Read) }
		if !probe {
			return ReadableUpstreams(dns.Upstreams(r.Context()), reads), nil
		}
		all, err := dns.ProbeUpstreams(r.Context())
		dns.ProbeDNSSEC(r.Context(), all)
		return ReadableUpstreams(all, reads), err
	}
}

// ReadableUpstreams returns the upstreams that a token may see: the recursors, and the servers of the forwarded zones that it may
// read. Zone names in the result have no trailing dot.
func ReadableUpstreams(all []recurse.Status, reads func(acl.Resource, string) bool) []recurse.Status {
	some := []recurse.Status{}
	for _, u := range all {
		zones := []string{}
		for _, zone := range u.Zones {
			if zone = dnszone.Display(zone); !hidesServers(zone, reads) {
				zones = append(zones, zone)
			}
		}
		if u.Zones = zones; u.Recursor || len(zones) > 0 {
			some = append(some, u)
		}
	}
	return some
}

// hidesServers reports whether a token lacks the right to see the servers of a forwarded zone.
func hidesServers(zone string, reads func(acl.Resource, string) bool) bool {
	return !reads(acl.Operator, "") && !reads(acl.DNSZone, zone)
}
