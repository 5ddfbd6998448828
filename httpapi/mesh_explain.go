package httpapi

import (
	"net/http"
	"slices"
	"strings"

	"consul.internal/acl"
	"consul.internal/httpapi/edge"
	"consul.internal/mesh/proxy"
)

// explainRoute reports where the built-in proxy sends connections from SOURCE to DESTINATION, the two services in the path. It
// omits what the token may not read.
func (s agentAPI) explainRoute(_ http.ResponseWriter, r *http.Request) (any, error) {
	source, destination, _ := strings.Cut(r.PathValue("item"), "/")
	if source == "" || destination == "" {
		return nil, edge.BadRequest("The path must end in SOURCE/DESTINATION")
	}
	who, err := s.Principal(r)
	if err != nil || s.deps.Proxy == nil || !who.Allowed(acl.Service, destination, acl.Read) {
		return (*proxy.Explanation)(nil), err
	}
	out := s.deps.Proxy.Explain(r.Context(), proxy.ExplainRequest{Source: source, Destination: destination})
	hideUnreadable(&out, func(r acl.Resource, name string) bool { return who.Allowed(r, name, acl.Read) })
	return &out, nil
}

// hideUnreadable removes the services, intentions and instances that a token may not read.
func hideUnreadable(out *proxy.Explanation, reads func(acl.Resource, string) bool) {
	for n := range out.Targets {
		t := &out.Targets[n]
		if !reads(acl.Service, t.Service) {
			*t = proxy.ExplainedTarget{Share: t.Share}
			if out.Error != "" {
				out.Error = "no target has a healthy instance" // the original error may name the hidden service
			}
			continue
		}
		if !reads(acl.Intention, t.Service) {
			t.Decision = nil
		}
		t.Instances = slices.DeleteFunc(t.Instances, func(i proxy.ExplainedInstance) bool {
			return !reads(acl.Node, i.Node) || !reads(acl.Service, i.Name)
		})
	}
}
