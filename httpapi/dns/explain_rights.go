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
	"consul.internal/model/catalog"
	"consul.internal/steer"
)

// needZone returns an error if a DNS zone has answered that the request's token may not read. The explanation shows records of
// all types, and where an ALIAS leads.
func needZone(r *http.Request, b *edge.Base, e *dnsserver.Explanation) error {
	if b.Guard == nil || e.Record == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(r.Context(), hiddenTimeout)
	defer cancel()
	who, err := b.Guard.PrincipalIn(ctx, b.Settings().Datacenter, edge.Token(r))
	if err != nil {
		return err
	}
	return who.Need(acl.DNSZone, e.Record.Zone, acl.Read)
}

// withhold removes from an explanation what the request's token may not read. An instance needs service:read and node:read,
// whichever name leads to it, and so does an answer that has it. Policies and drains need service:read for each service that the
// name leads to. A drain also needs node:read for an instance that it covers.
func withhold(r *http.Request, b *edge.Base, e *dnsserver.Explanation) {
	if b.Guard == nil {
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), hiddenTimeout)
	defer cancel()
	own, principals := b.Settings().Datacenter, map[string]*acl.Principal{}
	reads := func(datacenter string, what acl.Resource, name string) bool {
		if datacenter == "" || datacenter == "any" || datacenter == "all" {
			datacenter = own
		}
		who, asked := principals[datacenter]
		if !asked {
			if found, err := b.Guard.PrincipalIn(ctx, datacenter, edge.Token(r)); err == nil {
				who = found
			}
			principals[datacenter] = who
		}
		return who != nil && who.Allowed(what, name, acl.Read)
	}
	hidesTarget := func(t steer.Reason) bool {
		if t.Service == "" {
			return false
		}
		if t.Healthy == 0 {
			t.Datacenter = own // the target's datacenter may not exist
		}
		return !reads(t.Datacenter, acl.Service, t.Service)
	}
	parts := func() int { return len(e.Instances) + len(e.Targets) + len(e.Views) }
	listed := parts()
	// The names for any and all datacenters list no instances.
	hidesAnswer := e.Kind == "service" && len(e.Instances) == 0 && e.Records > 0 && !reads(e.Datacenter, acl.Service, e.Label)
	e.Instances = slices.DeleteFunc(e.Instances, func(i dnsserver.ExplainedInstance) bool {
		in := cmp.Or(i.Datacenter, i.Of.Datacenter, e.Datacenter)
		hidden := !reads(in, acl.Service, i.Of.Service) || !reads(in, acl.Node, i.Node)
		hidesAnswer = hidesAnswer || hidden && i.Given
		return hidden
	})
	if hidesAnswer {
		e.Answer = ""
	}
	e.Targets = slices.DeleteFunc(slices.Clone(e.Targets), hidesTarget) // those of a prepared query belong to its cache
	e.Views = slices.DeleteFunc(e.Views, func(v dnsserver.ExplainedView) bool {
		return v.Kind == "service" && !catalog.EqualFold(v.Name, e.Label) && !reads(own, acl.Service, v.Name)
	})
	withheld := hidesAnswer || parts() < listed
	a := e.Steering
	if a == nil {
		if withheld {
			e.Note = strings.TrimSpace(e.Note + " The name leads to instances for which your token lacks service:read or node:read.")
		}
		return
	}
	allowed := true
	for _, t := range a.Services {
		allowed = allowed && reads(t.Datacenter, acl.Service, t.Service)
	}
	for _, leg := range a.Legs {
		allowed = allowed && !slices.ContainsFunc(leg.Targets, func(t steer.TargetAccount) bool { return hidesTarget(t.Reason) })
	}
	drains := len(a.Drains)
	a.Drains = slices.DeleteFunc(a.Drains, func(d steer.DrainAccount) bool {
		return !slices.ContainsFunc(d.Nodes, func(node string) bool { return reads(d.Datacenter, acl.Node, node) })
	})
	if !allowed {
		e.Steering = nil
	}
	if !allowed || withheld || len(a.Drains) < drains {
		e.Note = strings.TrimSpace(e.Note + " A traffic policy or a drain applies. To see all of it, your token needs service:read " +
			"and node:read for what the name leads to.")
	}
}
