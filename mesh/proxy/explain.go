package proxy

import (
	"cmp"
	"context"
	"slices"
	"time"

	"consul.internal/model/catalog"
	"consul.internal/model/intention"
	"consul.internal/steer"
)

// ExplainRequest names the services at both ends of a connection.
type ExplainRequest struct{ Source, Destination string }

// Explanation describes where the proxy would send new connections, based on its in-memory data.
type Explanation struct {
	Rules   []string // the routing rules that selected the targets, such as "service-splitter"
	Targets []ExplainedTarget
	Stale   bool   // the result is based on data that may be outdated
	Error   string // why no target receives traffic
}

// ExplainedTarget is a service, or a subset of it, in one datacenter.
type ExplainedTarget struct {
	Datacenter, Service, Subset string

	Share     float64
	Balance   string              // the load-balancing algorithm for the instances
	Decision  *intention.Decision // nil if this proxy does not know the intentions of Service
	Instances []ExplainedInstance
}

// ExplainedInstance is a sidecar or a native instance.
type ExplainedInstance struct {
	Node, Name, ID, Address string

	Share float64
	State string // the instance's locality level (see steer.Choice.Source), or why it gets no traffic
}

// Explain describes how the proxy would route new connections from in.Source to in.Destination. If the source has a sidecar on this
// machine, Explain uses that sidecar's locality and its upstream for the destination.
func (p *Proxy) Explain(ctx context.Context, in ExplainRequest) Explanation {
	ctx, cancel := context.WithTimeout(ctx, p.cfg.Wait)
	defer cancel()
	s, to := p.callerOf(in)
	r := p.routeOf(ctx, s, to)
	c, ejected := r.Choose(ctx), s.ejected(to)
	if len(ejected) > 0 { // include the failover targets, as a real connection would
		c = r.Exhaust(ctx)
	}
	out := Explanation{Rules: rulesOf(&c, to), Stale: c.Stale}
	var first group
	if len(c.Used) == 0 {
		out.Error = errNoInstance(r, &c).Error()
	} else {
		first = p.firstWithout(append(p.firstGroups(c), c.Retries()...), ejected)
	}
	shares, levels := p.firstShares(s, first), map[instance]steer.Share{}
	for _, share := range append(c.Shares(true), first...) {
		levels[p.instanceOf(share.Target, share.Instance)] = share
	}
	for n := range c.Targets {
		t := &c.Targets[n]
		if slices.ContainsFunc(c.Targets[:n], func(o steer.Target) bool { return o.Same(t) }) {
			continue
		}
		one := ExplainedTarget{Datacenter: t.Datacenter, Service: t.Service, Subset: t.Subset, Balance: t.Balance.String()}
		if policy, err := p.deps.Source.Policy(ctx, t.Service); err == nil {
			one.Decision = new(policy.Decide(in.Source))
		}
		add := func(i *catalog.Instance, state string) {
			at := p.instanceOf(t, i)
			shown := ExplainedInstance{
				Node: i.Node.Name, Name: i.Service.Name, ID: i.Service.ID, Address: hostPort(at.host, at.port).at, State: state,
			}
			switch drawn, has := levels[at]; {
			case has && drawn.Target.Same(t):
				shown.Share, shown.State = shares[at], c.Source(drawn.Level)
			case has:
				shown.State = "counted in another subset"
			}
			if ejected[at] {
				shown.State += "; has just failed, and is tried last"
			}
			one.Share, one.Instances = one.Share+shown.Share, append(one.Instances, shown)
		}
		for _, i := range t.Instances {
			add(i, "standby")
		}
		for _, o := range t.Others {
			add(o.Instance, [...]string{"drained", "unreachable", "failing", "in maintenance"}[o.Health])
		}
		out.Targets = append(out.Targets, one)
	}
	return out
}

// callerOf returns the source's sidecar and the target that it would connect to. If the source has no sidecar here, callerOf
// returns an empty placeholder sidecar.
func (p *Proxy) callerOf(in ExplainRequest) (*sidecar, target) {
	caller := &sidecar{name: in.Source, service: new(catalog.Service), usage: new(usage)}
	for _, s := range p.allSidecars() {
		if catalog.EqualFold(s.name, in.Source) && (caller.service.ID == "" || s.service.ID < caller.service.ID) {
			caller = s
		}
	}
	to := target{name: catalog.Fold(in.Destination)}
	if n := slices.IndexFunc(caller.upstreams, func(u target) bool { return u.name == to.name && !u.query && u.peer == "" }); n >= 0 {
		to = caller.upstreams[n]
	}
	return caller, to
}

// firstWithout removes the ejected instances and returns the first group that still has an instance, with its traffic shares
// rescaled to add up to 1. If all instances are ejected, it returns the first group unchanged.
func (p *Proxy) firstWithout(found []group, ejected map[instance]bool) group {
	for _, g := range found {
		var left group
		total := 0.0
		for _, s := range g {
			if !ejected[p.instanceOf(s.Target, s.Instance)] {
				left, total = append(left, s), total+s.Share
			}
		}
		for n := range left {
			left[n].Share /= cmp.Or(total, 1)
		}
		if left != nil {
			return left
		}
	}
	return found[0]
}

// firstShares returns the fraction of the sidecar's connections that each instance of the given group would receive. It assumes
// that no connections are open.
func (p *Proxy) firstShares(s *sidecar, first group) map[instance]float64 {
	out, source := map[instance]float64{}, p.sourceOf(s)
	for n, drawn := range first {
		chosen := first[steer.Balance(first, n, source, func(int) (int64, bool) { return 0, true })]
		out[p.instanceOf(chosen.Target, chosen.Instance)] += drawn.Share
	}
	return out
}

// ejected returns the target's instances that s currently avoids because connections to them have failed.
func (s *sidecar) ejected(to target) map[instance]bool {
	to.home = false
	s.mu.Lock()
	r := s.routes[to]
	s.mu.Unlock()
	if r == nil {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	out := map[instance]bool{}
	for i, e := range r.endpoints {
		if time.Now().Before(e.ejected) {
			out[i] = true
		}
	}
	return out
}

// rulesOf returns the names of the routing rules that shaped c, such as "redirect" or "failover".
func rulesOf(c *steer.Choice, to target) (rules []string) {
	add := func(applies bool, rule string) {
		if applies {
			rules = append(rules, rule)
		}
	}
	some := func(is func(steer.Target) bool) bool { return slices.ContainsFunc(c.Targets, is) }
	split := c.Policy.Fixed || c.Targets[len(c.Targets)-1].Leg > 0 || (c.Policy.Traffic != nil && len(c.Policy.Traffic.Split) > 0)
	add(c.Policy.Traffic != nil, "traffic-policy")
	add(c.Policy.Fixed, "service-splitter")
	add(!split && !catalog.EqualFold(c.Targets[0].Service, to.name), "redirect")
	add(some(func(t steer.Target) bool { return t.Subset != "" }), "subset")
	add(slices.ContainsFunc(c.Levels, func(l steer.Level) bool { return l.Place == steer.Failover && l.Share > 0 }), "failover")
	add(some(func(t steer.Target) bool { return t.Nearby }), "PrioritizeByLocality")
	add(some(func(t steer.Target) bool { return t.Balance != catalog.RoundRobin }), "LoadBalancer")
	add(some(func(t steer.Target) bool { return len(t.Drains) > 0 }), "drain")
	return rules
}

// preload looks up all targets of an upstream, and their intentions for Explain. Errors are reported when a connection is
// attempted.
func (p *Proxy) preload(ctx context.Context, s *sidecar, to target) {
	c := p.routeOf(ctx, s, to).Exhaust(ctx)
	if p.deps.Shares != nil { // "consul connect proxy" knows only its own service's policy
		return
	}
	for _, t := range c.Used {
		_, _ = p.deps.Source.Policy(ctx, t.Service)
	}
}
