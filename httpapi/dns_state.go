package httpapi

import (
	"net/http"

	"consul.internal/acl"
	"consul.internal/dnsserver/readiness"
	"consul.internal/httpapi/edge"
)

// isStatePoll reports whether r reads the state from this machine. The unit consul-address would fill the audit log with those.
func isStatePoll(r *http.Request) bool {
	return r.URL.Path == readiness.Path && r.Method == http.MethodGet && edge.ClientAddr(r).IsLoopback()
}

// dnsState serves GET /v1/agent/dns/state. It looks at no token of a local client, because checking one may need the servers.
// A stale agent answers with 200, so that a load balancer keeps it.
func (s agentAPI) dnsState(_ http.ResponseWriter, r *http.Request) (any, error) {
	if !edge.ClientAddr(r).IsLoopback() {
		if err := s.Need(r, acl.Agent, s.config().NodeName, acl.Read); err != nil {
			return nil, err
		}
	}
	status := s.deps.DNSState(r.Context())
	if status.State == readiness.Down {
		return edge.WithCode(http.StatusServiceUnavailable, status), nil
	}
	return status, nil
}

// dnsUp serves GET /v1/agent/dns/up for load balancers. It needs no token, because a token that cannot be checked without the
// servers would withdraw all agents at once. The reply tells no more than a DNS query does.
func (s agentAPI) dnsUp(_ http.ResponseWriter, r *http.Request) (any, error) {
	if s.deps.DNSState(r.Context()).State == readiness.Down {
		return edge.WithCode(http.StatusServiceUnavailable, nil), nil
	}
	return nil, nil
}
