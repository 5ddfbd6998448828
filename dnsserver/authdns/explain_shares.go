package authdns

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/miekg/dns"

	"consul.internal/model/catalog"
	"consul.internal/model/clientnet"
	"consul.internal/steer"
	"consul.internal/view"
)

// Explaining returns a copy of z whose weighted picks are deterministic. A non-nil locality places every client in that locality,
// but not on the agent's node. Its region defaults to the agent's region. A non-nil policy overrides the stored traffic policies.
func (z *Zone) Explaining(at *catalog.Locality, policy func(string, *catalog.Policy) *catalog.Policy) *Zone {
	other := *z
	other.opt.Random, other.opt.Policy = func() uint64 { return 0 }, policy
	if at != nil {
		other.networks, other.opt.Agent.Node = clientnet.NewTable("", nil, nil), ""
		other.opt.Agent.Locality = catalog.Locality{Region: cmp.Or(at.Region, z.opt.Agent.Locality.Region), Zone: at.Zone}
	}
	return &other
}

// Outcome describes how a traffic policy or a drain treated one instance.
type Outcome struct {
	Datacenter string
	Instance   *catalog.Instance
	Share      float64 // fraction of the lookups; 0 for the datacenter "all", which returns every instance
	Level      string  // locality level, as named by steer.Choice.Source; "" if the instance cannot be returned
	Given      bool    // the reply includes the instance
	Healthy    bool    // the instance is healthy, not drained, and belongs to a target
	NoRecord   bool    // the instance has no record of the queried type
	Reason     string
}

// Outcomes returns an Outcome for every instance of the queried service and of the other targets that were considered. r is the
// reply as sent, and whole is the same reply before truncation.
func (z *Zone) Outcomes(ctx context.Context, name Name, qtype uint16, seen *PinnedSource, r *dns.Msg, whole *Reply) []Outcome {
	c := &whole.Choice
	out := z.candidates(name, seen, c)
	type place struct {
		datacenter string
		instance   *catalog.Instance
	}
	shares := map[place]steer.Share{}
	for _, s := range c.Shares(qtype == dns.TypeSRV || (c.Policy.Traffic != nil && c.Policy.Traffic.Weighted)) {
		shares[place{catalog.Fold(s.Target.Datacenter), s.Instance}] = s
	}
	total, sent := 0.0, newRecordSet(r.Answer)
	for n := range out {
		o, there := &out[n], name
		there.Datacenter = o.Datacenter
		s, has := shares[place{o.Datacenter, o.Instance}]
		if !has && !o.Healthy {
			continue
		}
		records := z.records(ctx, there, qtype, o.Instance)
		o.Given = slices.ContainsFunc(records, sent.hasUnweighted)
		switch {
		case len(records) == 0:
			o.Level, o.NoRecord, o.Reason = "", true, noRecord
		case c.Policy.Traffic == nil && records[0].Header().Rrtype == dns.TypeCNAME && r.Answer != nil && !isCNAME(r.Answer[0]):
			o.Level, o.Reason = "", hostNameUnused
		case has && c.Policy.All:
			o.Reason = whyShare(c, s)
		case has:
			o.Share, o.Level, total = s.Share, c.Source(s.Level), total+s.Share
			if o.Reason = whyShare(c, s); !o.Given {
				o.Reason += "; other lookups get it"
			}
		}
	}
	for n := range out {
		// Rescale the traffic shares to sum to 1. Without a traffic policy, part of the total went to instances that have no record
		// of the queried type.
		out[n].Share /= cmp.Or(total, 1)
	}
	return out
}

func isCNAME(rr dns.RR) bool { return rr.Header().Rrtype == dns.TypeCNAME }

// candidates returns an Outcome for each instance of every service that the query name resolved to. Each Reason explains why the
// instance would get no traffic. Zone.Outcomes later replaces the Reason of the instances that get traffic.
func (z *Zone) candidates(name Name, seen *PinnedSource, c *steer.Choice) (out []Outcome) {
	asked := steer.Target{Datacenter: z.datacenterOf(name), Service: name.Label}
	reasons := c.Reasons()
	done := map[*view.Service]bool{}
	for _, t := range append(slices.Clip(c.Targets), asked) {
		svc := seen.Found(t.Datacenter, t.Service)
		if svc == nil || done[svc] {
			continue
		}
		done[svc] = true
		there := name.among(svc.Instances)
		there.Datacenter = catalog.Fold(t.Datacenter)
		known := outcomesAt(c, reasons, &t)
		for _, i := range svc.Instances {
			o, ok := known[i]
			if !ok {
				o.Reason = cmp.Or(z.mismatch(there, i), whyOutside(c, &t))
			}
			o.Datacenter, o.Instance = there.Datacenter, i
			out = append(out, o)
		}
	}
	return out
}

// outcomesAt returns each instance's locality level and the reason why it would get no traffic. It covers those of c.Targets that
// have the same service and datacenter as the given target.
func outcomesAt(c *steer.Choice, reasons []steer.Reason, at *steer.Target) map[*catalog.Instance]Outcome {
	out := map[*catalog.Instance]Outcome{}
	for n, t := range slices.Backward(c.Targets) { // iterate backward, so that the first target wins
		if !sameService(&t, at) {
			continue
		}
		for _, i := range t.Instances {
			out[i] = Outcome{Healthy: true, Reason: reasons[n].Why}
		}
		for _, o := range t.Others {
			out[o.Instance] = Outcome{Reason: whyOther(&t, o)}
		}
	}
	for _, l := range c.Levels {
		if !sameService(&c.Targets[l.Target], at) || !reasons[l.Target].Used {
			continue
		}
		for _, i := range l.Instances {
			o := out[i]
			o.Level, o.Reason = c.Source(&l), "nearer instances serve all lookups"
			if l.Share > 0 {
				o.Reason = "its weight is 0" // Outcomes replaces this reason if the instance has a traffic share
			}
			out[i] = o
		}
	}
	return out
}

func sameService(a, b *steer.Target) bool {
	return catalog.EqualFold(a.Datacenter, b.Datacenter) && catalog.EqualFold(a.Service, b.Service)
}

// whyOutside explains why an instance that matches the query name is in none of c's targets. The argument at gives the instance's
// service and datacenter.
func whyOutside(c *steer.Choice, at *steer.Target) string {
	for _, t := range c.Targets {
		switch {
		case !sameService(&t, at):
		case t.State == steer.Unknown:
			return t.Err.Error()
		default:
			return "it is in no subset that the name leads to"
		}
	}
	return "a redirect or the split leads to other services or datacenters"
}

// whyOther says why an instance is unhealthy or drained.
func whyOther(t *steer.Target, o steer.Other) string {
	switch o.Health {
	case steer.Healthy:
		return "it is drained by " + t.DrainOf(o.Instance).ID
	case steer.InMaintenance:
		return "it is in maintenance"
	}
	worst := o.Instance.Status()
	at := slices.IndexFunc(o.Instance.Checks, func(c *catalog.Check) bool { return c.Status == worst })
	return fmt.Sprintf("check %q is %s", o.Instance.Checks[at].CheckID, worst)
}

// whyShare explains why an instance receives a share of the traffic.
func whyShare(c *steer.Choice, s steer.Share) string {
	if at := slices.IndexFunc(s.Target.Others, func(o steer.Other) bool { return o.Instance == s.Instance }); at >= 0 {
		if c.Resort == steer.ResortBelow {
			return whyOther(s.Target, s.Target.Others[at]) + ", but too few instances are healthy for LastResortBelow"
		}
		return whyOther(s.Target, s.Target.Others[at]) + ", but the name has nothing better"
	}
	switch warmth := c.Policy.Warmth(s.Instance); {
	case warmth < 1:
		return fmt.Sprintf("it is warming up, at %.0f%% of its weight", 100*warmth)
	case s.Target.Lost:
		return "it was healthy when its datacenter was lost"
	}
	return "it is healthy"
}

// whyDrained returns the reason why a drain keeps an instance out of a reply, or "".
func whyDrained(c *steer.Choice, i *catalog.Instance) string {
	for _, t := range c.Targets {
		if d := t.DrainOf(i); d != nil && c.HasHealthy() {
			return "it is drained by " + d.ID
		}
	}
	return ""
}
