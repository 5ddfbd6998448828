package dns

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"consul.internal/dnsserver"
	"consul.internal/httpapi/edge"
	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/model/dnszone"
	"consul.internal/rpc"
)

// AsksServers reports whether an explanation asks all datacenters for the agents that ignore a DNS zone. The plain names of the
// catalog are in no zone.
func AsksServers(b *edge.Base, e *dnsserver.Explanation) bool {
	return b.Settings().ACLs && (e.Label == "" || e.Record != nil || len(e.Steps) > 0)
}

// addUnanswered names the agents that ignore the DNS zones of a chain. This agent may be one of them, so only the servers know the zones.
func addUnanswered(r *http.Request, b *edge.Base, e *dnsserver.Explanation) {
	if !AsksServers(b, e) {
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), hiddenTimeout)
	defer cancel()
	name := catalog.Fold(e.Name)
	in := &rpc.UnansweredRequest{Target: rpc.Target{Token: edge.Token(r)}, Names: slices.Concat([]string{name}, e.Targeted)}
	out, err := rpc.Call(ctx, b.Caller, rpc.ZoneUnanswered, in)
	if errors.Is(err, fault.NotFound) {
		return // the servers run an earlier release
	}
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
