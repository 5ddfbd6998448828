package dns

import (
	"cmp"
	"net/http"
	"slices"
	"strings"

	"consul.internal/acl"
	"consul.internal/dnsserver"
	"consul.internal/dnsserver/authdns"
	"consul.internal/httpapi/edge"
	"consul.internal/model/catalog"
	"consul.internal/model/dnszone"
	"consul.internal/rpc"
	"consul.internal/steer"
)

// needZone returns an error if the answer came from a DNS zone that the request's token may not read. The permission is needed
// because the explanation reveals records of all types and the targets of ALIAS records.
func needZone(r *http.Request, b *edge.Base, e *dnsserver.Explanation) error {
	if b.Guard == nil || e.Record == nil {
		return nil
	}
	ctx, cancel := rpc.WithTimeout(r.Context(), hiddenTimeout)
	defer cancel()
	who, err := b.Guard.PrincipalIn(ctx, b.Settings().Datacenter, edge.Token(r))
	if err != nil {
		return err
	}
	return who.Need(acl.DNSZone, e.Record.Zone, acl.Read)
}

// withholdChain removes the answer from e if its CNAME or ALIAS chain leads to a DNS zone, service or node that the token may not
// read. e.Label stays, because it appears in a record that the token may read.
func withholdChain(e *dnsserver.Explanation, reads func(acl.Resource, string) bool) {
	resources := map[string]acl.Resource{authdns.LookupZone: acl.DNSZone, authdns.LookupService: acl.Service, authdns.LookupNode: acl.Node}
	hidden := func(r dnszone.StepRead) bool {
		what, guarded := resources[r.Kind]
		return guarded && !reads(what, r.Name)
	}
	listed := len(e.Views)
	e.Views = slices.DeleteFunc(e.Views, func(v dnsserver.ExplainedView) bool {
		return e.Record != nil && (v.Kind == authdns.LookupZone || e.Kind == "record") && hidden(dnszone.StepRead{Kind: v.Kind, Name: v.Subject})
	})
	leadsOn := slices.ContainsFunc(e.Steps, func(s dnsserver.ExplainedStep) bool { return slices.ContainsFunc(s.Reads, hidden) })
	if len(e.Views) < listed || leadsOn {
		e.Answer, e.Targets, e.Targeted = "", nil, nil
		e.Steps = slices.DeleteFunc(e.Steps, func(s dnsserver.ExplainedStep) bool { return !catalog.EqualFold(s.Name, e.Name) })
		e.Note = "The answer is left out, because the name leads to a DNS zone, a service or a node that your token may not read."
	}
}

// withholdServers removes from e the upstream servers of the forwarded zones that the token may not read. It also replaces the
// error messages for these zones, which would reveal the servers.
func withholdServers(e *dnsserver.Explanation, reads func(acl.Resource, string) bool) {
	hidden := func(zone string) bool { return hidesServers(zone, reads) }
	e.Steps = slices.DeleteFunc(e.Steps, func(s dnsserver.ExplainedStep) bool { return s.ServerOf != "" && hidden(s.ServerOf) })
	withheld := false
	for i := range e.Steps {
		switch s := &e.Steps[i]; {
		case s.Source == dnszone.FromFallThrough && hidden(s.Zone):
			s.Source, s.Zone = dnszone.FromRecursors, ""
		case s.Source == dnszone.FromForwarded && hidden(s.Zone):
			s.Server, withheld = "", true
			if s.Error != "" {
				s.Error = "no server of the zone has given an answer"
			}
		}
	}
	if withheld {
		e.Note = strings.TrimSpace(e.Note + " To see the servers of a forwarded zone, your token needs dns_zone:read for it, or operator:read.")
	}
}

// withhold removes from an explanation what the request's token may not read. To see traffic policies and drains, the token needs
// service:read for each service that the name resolves to. To see a drain, the token also needs node:read for at least one drained
// instance.
func withhold(r *http.Request, b *edge.Base, e *dnsserver.Explanation) {
	if b.Guard == nil {
		return
	}
	mayReveal := e.Steering != nil || e.Kind == "service" || e.Record != nil || len(e.Steps) > 0
	if !mayReveal {
		return
	}
	ctx, cancel := rpc.WithTimeout(r.Context(), hiddenTimeout)
	defer cancel()
	own := b.Settings().Datacenter
	reads := func(datacenter string, what acl.Resource, name string) bool {
		who, err := b.Guard.PrincipalIn(ctx, cmp.Or(datacenter, own), edge.Token(r))
		return err == nil && who.Allowed(what, name, acl.Read)
	}
	readsHere := func(what acl.Resource, name string) bool { return reads(own, what, name) }
	withholdChain(e, readsHere)
	withholdServers(e, readsHere)
	hidesTarget := func(t steer.Reason) bool {
		if t.Service == "" || (e.Steering == nil && catalog.EqualFold(t.Service, e.Label)) {
			return false
		}
		if t.Healthy == 0 {
			t.Datacenter = own // the target's datacenter may not exist
		}
		return !reads(t.Datacenter, acl.Service, t.Service)
	}
	parts := func() int { return len(e.Instances) + len(e.Targets) + len(e.Views) }
	listed := parts()
	e.Instances = slices.DeleteFunc(e.Instances, func(i dnsserver.ExplainedInstance) bool {
		return i.Service != "" && !(reads(i.Datacenter, acl.Service, i.Service) && reads(i.Datacenter, acl.Node, i.Node))
	})
	// Clone, because a prepared query's targets are shared with its cached result.
	e.Targets = slices.DeleteFunc(slices.Clone(e.Targets), hidesTarget)
	e.Views = slices.DeleteFunc(e.Views, func(v dnsserver.ExplainedView) bool {
		return v.Kind == authdns.LookupService && !catalog.EqualFold(v.Subject, e.Label) && !reads(own, acl.Service, v.Subject)
	})
	withheld := parts() < listed
	a := e.Steering
	if a == nil {
		if withheld {
			e.Note = strings.TrimSpace(e.Note + " The name leads to a service for which your token lacks service:read.")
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
		e.Note = strings.TrimSpace(e.Note + " A traffic policy or a drain applies. " +
			"To see all of it, your token needs service:read and node:read for what the name leads to.")
	}
}
