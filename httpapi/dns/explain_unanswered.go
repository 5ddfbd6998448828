package dns

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"consul.internal/dnsserver"
	"consul.internal/httpapi/edge"
	"consul.internal/model/catalog"
	"consul.internal/model/dnszone"
	"consul.internal/rpc"
)

// AsksServers reports whether explanation e needs a call to the servers of all datacenters, to find the agents that ignore a DNS
// zone. The call is needed only with ACLs, and never for a plain catalog name such as web.service.consul.
func AsksServers(b *edge.Base, e *dnsserver.Explanation) bool {
	return b.Settings().ACLs && (e.Label == "" || e.Record != nil || len(e.Steps) > 0)
}

// addUnanswered adds warnings about agents that ignore a DNS zone of the explained name or of its CNAME chain. It asks the servers
// which zones exist, because the local agent may itself be ignoring a zone.
func addUnanswered(r *http.Request, b *edge.Base, e *dnsserver.Explanation) {
	if !AsksServers(b, e) {
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), hiddenTimeout)
	defer cancel()
	name := catalog.Fold(e.Name)
	in := &rpc.UnansweredRequest{Target: rpc.Target{Token: edge.Token(r)}, Names: slices.Concat([]string{name}, e.Targeted)}
	out, err := rpc.Call(ctx, b.Caller, rpc.ZoneUnanswered, in)
	if err != nil {
		out = &rpc.UnansweredReply{NotAsked: []string{edge.TextOf(r, err)}}
	}
	for _, u := range out.Zones {
		own := u.Lacks == rpc.LacksZone && u.Datacenter == b.Settings().Datacenter
		if apex := u.Zone + "."; own && dnszone.Within(name, apex) && len(e.KnownZone) < len(apex) {
			e.Warnings = append(e.Warnings, fmt.Sprintf("the name is in DNS zone %s, but this agent has answered without that zone", u.Zone))
		}
		e.Warnings = append(e.Warnings, u.Problem()+": "+u.Remedy())
	}
	if len(out.NotAsked) > 0 {
		e.Warnings = append(e.Warnings, "could not check whether an agent ignores a DNS zone of this name: "+strings.Join(out.NotAsked, "; "))
	}
}
