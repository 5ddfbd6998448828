package httpapi

import (
	"cmp"
	"net/http"
	"slices"

	"consul.internal/acl"
	"consul.internal/httpapi/edge"
	"consul.internal/mesh/proxy"
	"consul.internal/rpc"
)

// proxyStatus returns the built-in proxy's status, limited to the services that the token may
// read. The response is null if the proxy is disabled.
func (s agentAPI) proxyStatus(_ http.ResponseWriter, r *http.Request) (any, error) {
	who, err := s.Principal(r)
	if err != nil || s.deps.Proxy == nil {
		return (*proxy.Status)(nil), err
	}
	hidden := func(service string) bool { return !who.Allowed(acl.Service, service, acl.Read) }
	status := s.deps.Proxy.Status(r.Context())
	status.Sidecars = slices.DeleteFunc(status.Sidecars, func(s proxy.SidecarStatus) bool { return hidden(s.Service) })
	status.Traffic = slices.DeleteFunc(status.Traffic, func(p proxy.PairStatus) bool { return hidden(p.Source) && hidden(p.Destination) })
	return status, nil
}

// virtualIPs is the body of /v1/internal/service-virtual-ip.
type virtualIPs struct {
	Service, Datacenter string
	ManualVIPs          []string
	catalogRequest
}

// assignVirtual sets a service's manually assigned virtual IPs.
func (s catalogAPI) assignVirtual(_ http.ResponseWriter, r *http.Request) (any, error) {
	var in virtualIPs
	if err := edge.Decode(r, &in); err != nil {
		return nil, err
	}
	t := edge.Target(r)
	t.Datacenter = cmp.Or(t.Datacenter, in.Datacenter)
	out, err := rpc.Call(r.Context(), s.Caller, rpc.CatalogAssignVirtual, &rpc.AssignVirtualRequest{
		Target: t, Service: in.Service, Addresses: in.ManualVIPs,
	})
	if err != nil {
		return nil, edge.Remote(err)
	}
	var from []any
	for _, name := range out.From {
		from = append(from, map[string]any{"ServiceName": map[string]string{"Name": name}})
	}
	return map[string]any{"Found": out.Found, "UnassignedFrom": from}, nil
}
