package httpapi

import (
	"net/http"

	"consul.internal/acl"
	"consul.internal/dnsserver/readiness"
	"consul.internal/httpapi/edge"
)

// isStatePoll reports whether r is a local request for the DNS state. The consul-address unit polls it, and would otherwise
// flood the audit log.
func isStatePoll(r *http.Request) bool {
	return r.URL.Path == readiness.Path && r.Method == http.MethodGet && edge.ClientAddr(r).IsLoopback()
}

// dnsState serves GET /v1/agent/dns/state. It does not check a local client's token, because the check may need the servers. A
// stale agent answers with 200, so that a load balancer keeps using the agent.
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

// dnsUp serves GET /v1/agent/dns/up for load balancers. It needs no token, because a token check can fail while the servers are
// down, which would take all agents out of rotation at once. The reply reveals no more than a DNS query does.
func (s agentAPI) dnsUp(_ http.ResponseWriter, r *http.Request) (any, error) {
	if s.deps.DNSState(r.Context()).State == readiness.Down {
		return edge.WithCode(http.StatusServiceUnavailable, nil), nil
	}
	return nil, nil
}
