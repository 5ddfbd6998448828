package situation

import (
	"cmp"
	"context"
	"slices"

	"consul.internal/acl"
	"consul.internal/httpapi/steered"
	"consul.internal/model/catalog"
	"consul.internal/model/condition"
	"consul.internal/model/configentry"
	"consul.internal/rpc"
)

// maxRedirects limits the names that a report resolves, because a client agent subscribes to each.
const maxRedirects = 32

// readRedirects finds the service resolvers that redirect a name from its own instances to a target without instances.
func (r *reportBuilder) readRedirects(ctx context.Context) {
	if !r.report.Servers.Reached || r.foreign || !r.reads(acl.Operator, "") {
		return
	}
	out, err := rpc.Call(ctx, r.Caller, rpc.ConfigList, &rpc.ConfigListRequest{ReadOptions: r.stale(), Kind: configentry.KindServiceResolver})
	if err != nil {
		r.unchecked(TopicPolicy, "the service resolvers", err)
		return
	}
	all := slices.DeleteFunc(slices.Clone(out.Entries), func(e *configentry.Entry) bool {
		body := e.Body.ServiceResolver
		return body == nil || (body.Redirect == nil && body.DefaultSubset == "")
	})
	slices.SortFunc(all, func(a, b *configentry.Entry) int { return cmp.Compare(b.ModifyIndex, a.ModifyIndex) })
	var empty []string
	for _, e := range all[:min(len(all), maxRedirects)] {
		s := r.Survey(ctx, steered.SurveyRequest{Service: e.Name, Token: r.target.Token, Datacenter: r.Datacenter})
		if len(s.Used) == 0 && s.Doubt == nil && r.isServed(ctx, e.Name) {
			name := e.Name
			if len(s.Targets) > 0 && !catalog.EqualFold(s.Targets[0].Service, name) {
				name += " (to " + s.Targets[0].Service + ")"
			}
			empty = append(empty, name)
		}
	}
	if len(empty) > 0 {
		r.add(Finding{problem: condition.RedirectUnanswered, Title: "A service resolver leaves a name without an answer",
			Text: "a service-resolver sends these names to a target that has no healthy instance: " + phrase(empty)})
	}
}

// isServed reports whether a service has a usable instance here. Every datacenter also stores the resolvers for services that
// run only in other datacenters.
func (r *reportBuilder) isServed(ctx context.Context, service string) bool {
	out, err := rpc.Call(ctx, r.Caller, rpc.HealthService, &rpc.ServiceRequest{ReadOptions: r.stale(), Service: service})
	if err != nil {
		r.unchecked(TopicPolicy, "the redirect of "+service, err)
		return false
	}
	return slices.ContainsFunc(out.Instances, func(i *catalog.Instance) bool { return i.Status() != catalog.Critical })
}
