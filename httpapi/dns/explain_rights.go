package dns

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strings"

	"consul.internal/acl"
	"consul.internal/dnsserver"
	"consul.internal/httpapi/edge"
)

// withhold removes from the explanation of a steered name what the request's token may not read. Policies and drains need
// service:read for each service that the name leads to.
func withhold(r *http.Request, b *edge.Base, e *dnsserver.Explanation) {
	if e.Steering == nil || b.Guard == nil {
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), hiddenTimeout)
	defer cancel()
	own := b.Settings().Datacenter
	reads := func(datacenter string, what acl.Resource, name string) bool {
		who, err := b.Guard.PrincipalIn(ctx, cmp.Or(datacenter, own), edge.Token(r))
		return err == nil && who.Allowed(what, name, acl.Read)
	}
	listed := len(e.Instances)
	e.Instances = slices.DeleteFunc(e.Instances, func(i dnsserver.ExplainedInstance) bool {
		return i.Service != "" && !(reads(i.Datacenter, acl.Service, i.Service) && reads(i.Datacenter, acl.Node, i.Node))
	})
	allowed := true
	for _, t := range e.Steering.Services {
		allowed = allowed && reads(t.Datacenter, acl.Service, t.Service)
	}
	if !allowed {
		e.Steering = nil
	}
	if !allowed || len(e.Instances) < listed {
		e.Note = strings.TrimSpace(e.Note + " A traffic policy or a drain applies. To see all of it, your token needs service:read " +
			"and node:read for what the name leads to.")
	}
}
