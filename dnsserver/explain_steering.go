package dnsserver

import (
	"cmp"
	"context"
	"net/netip"
	"slices"
	"time"

	"github.com/miekg/dns"

	"consul.internal/dnsserver/authdns"
	"consul.internal/model/catalog"
	"consul.internal/steer"
)

// Assumption holds what-if values that Explain uses instead of the real client and traffic policy. Each field is optional.
type Assumption struct {
	Home     string            // the datacenter in which names without one are resolved
	Client   netip.Addr        // the client's address, for client_localities and Sticky
	Locality *catalog.Locality // the client's region and zone; an empty region means the agent's region
	// Policy returns the traffic policy to use for a service instead of its stored policy.
	Policy func(service string, stored *catalog.Policy) *catalog.Policy
}

// Assuming returns a copy of d whose Explain method uses the what-if values in a.
func (d Direct) Assuming(a Assumption) Direct {
	d.assumed = a
	return d
}

// addClient adds a.Client to opt as an EDNS client subnet. The query's source address is not replaced, because it decides whether
// the client may use the recursors.
func (a *Assumption) addClient(opt *dns.OPT) {
	if addr := a.Client.Unmap(); addr.IsValid() {
		subnet := &dns.EDNS0_SUBNET{Code: dns.EDNS0SUBNET, Family: 2, SourceNetmask: uint8(addr.BitLen()), Address: addr.AsSlice()}
		if addr.Is4() {
			subnet.Family = 1
		}
		opt.Option = append(opt.Option, subnet)
	}
}

// traceSteering adds the steering decisions and each instance's traffic share to out, for a name with a traffic policy or a drain.
// The argument whole is the reply r before truncation.
func traceSteering(ctx context.Context, z *authdns.Zone, seen *authdns.PinnedSource, name authdns.Name, qtype uint16,
	r *dns.Msg, whole *authdns.Reply, out *Explanation) {
	out.Steering = whole.Choice.Account()
	if svc := seen.Found(cmp.Or(name.Datacenter, z.Home()), name.Label); svc != nil && svc.Rules != nil {
		out.Steering.Redirect = svc.Rules.Redirect
	}
	out.Steering.AddService(seen.Datacenter, name.Label) // config entries are the same in all datacenters
	if len(out.Views) > 0 {
		// Sort for stable output: split legs and failover targets are looked up concurrently.
		slices.SortStableFunc(out.Views[1:], func(a, b ExplainedView) int {
			return cmp.Or(cmp.Compare(a.Datacenter, b.Datacenter), cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Name, b.Name))
		})
		out.Views = slices.Compact(out.Views)
	}
	outcomes := z.Outcomes(ctx, name, qtype, seen, r, whole)
	blameType(out.Steering, outcomes)
	slices.SortStableFunc(outcomes, func(a, b authdns.Outcome) int { return cmp.Compare(b.Share, a.Share) })
	for _, o := range outcomes[:min(len(outcomes), MaxExplained)] {
		e := explainedFor(name, o.Instance)
		e.Given, e.Reason, e.Share, e.Level = o.Given, o.Reason, o.Share, o.Level
		e.Datacenter, e.Service, e.Zone = o.Datacenter, o.Instance.Service.Name, o.Instance.Locality().Zone
		out.Instances = append(out.Instances, e)
	}
}

// blameType corrects the reason given for an unused target if none of its healthy instances has a record of the queried type.
// Package steer cannot report that reason, because it does not know about record types.
func blameType(a *steer.Account, outcomes []authdns.Outcome) {
	for l := range a.Legs {
		leg := &a.Legs[l]
		for n := range leg.Targets {
			t := &leg.Targets[n]
			answers := func(o authdns.Outcome) bool {
				return o.Healthy && !o.NoRecord && catalog.EqualFold(o.Datacenter, t.Datacenter) &&
					catalog.EqualFold(o.Instance.Service.Name, t.Service)
			}
			if t.Used || t.Healthy == 0 || slices.ContainsFunc(outcomes, answers) {
				continue
			}
			t.Why = "none of its healthy instances has a record of this type"
			if n == 0 && leg.Weight > 0 && leg.Share == 0 {
				leg.Why = t.Why
			}
		}
	}
}

// rulesAccount describes the traffic policy and the active drains of a service, or returns nil if it has neither. It is used for
// names whose traffic shares authdns does not report, such as prepared queries and mesh names.
func rulesAccount(of catalog.Target, p *catalog.Policy, drains []*catalog.Drain, instances []*catalog.Instance) *steer.Account {
	a := &steer.Account{Policy: p, Services: []catalog.Target{of}}
	if a.AddDrains(of.Datacenter, steer.InEffect(drains, time.Now(), false), instances); p == nil && a.Drains == nil {
		return nil
	}
	return a
}
