package httpapi

import (
	"net/http"
	"slices"
	"strings"

	"consul.internal/acl"
	"consul.internal/httpapi/edge"
	"consul.internal/mesh/proxy"
)

// explainRoute returns where the built-in proxy sends the connections of SOURCE/DESTINATION, as far as the token may read it.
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
	for n := range out.Targets {
		t := &out.Targets[n]
		if !who.Allowed(acl.Service, t.Service, acl.Read) {
			*t = proxy.ExplainedTarget{Share: t.Share}
			if out.Error != "" {
				out.Error = "no target has a healthy instance" // the text may name this one
			}
			continue
		}
		if !who.Allowed(acl.Intention, t.Service, acl.Read) {
			t.Decision = nil
		}
		t.Instances = slices.DeleteFunc(t.Instances, func(i proxy.ExplainedInstance) bool { return !who.Allowed(acl.Node, i.Node, acl.Read) })
	}
	return &out, nil
}
