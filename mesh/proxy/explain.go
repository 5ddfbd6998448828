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

// Explanation says where the proxy sends new connections, from what it has in memory.
type Explanation struct {
	Rules   []string // what has led to the targets, such as "service-splitter"
	Targets []ExplainedTarget
	Stale   bool   // the outcome rests on data that may be outdated
	Error   string // why no target has a share
}

// ExplainedTarget is a service, or a subset of it, in one datacenter.
type ExplainedTarget struct {
	Datacenter, Service, Subset string

	Share     float64
	Balance   string              // how its instances get connections
	Decision  *intention.Decision // nil if this proxy does not know the intentions of Service
	Instances []ExplainedInstance
}

// ExplainedInstance is a sidecar or a native instance.
type ExplainedInstance struct {
	Node, Name, ID, Address string

	Share float64
	State string // the level that serves it (see steer.Choice.Source), or why it has no share
}

// Explain returns the decision for the next connections from a service to another. If the source has a sidecar here, its
// locality and its upstream of that name apply.
func (p *Proxy) Explain(ctx context.Context, in ExplainRequest) Explanation {
	ctx, cancel := context.WithTimeout(ctx, p.cfg.Wait)
	defer cancel()
	s, to := p.callerOf(in)
	r := p.routeOf(ctx, s, to)
	c, ejected := r.Choose(ctx), s.ejected(to)
	if len(ejected) > 0 { // as a connection does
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

// callerOf returns the sidecar of the source, or one without settings, and the target of its connections.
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

// firstWithout returns the first group that has an instance which is not ejected, with only those and with shares that add up
// to 1. If all are ejected, it returns the first group.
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

// firstShares returns the part of a sidecar's connections that each instance of the first group gets while none is open.
func (p *Proxy) firstShares(s *sidecar, first group) map[instance]float64 {
	out, source := map[instance]float64{}, p.sourceOf(s)
	for n, drawn := range first {
		chosen := first[steer.Balance(first, n, source, func(int) (int64, bool) { return 0, true })]
		out[p.instanceOf(chosen.Target, chosen.Instance)] += drawn.Share
	}
	return out
}

// ejected returns the instances that the sidecar's route to a target avoids.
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

// rulesOf names what has led from a target to a choice.
func rulesOf(c *steer.Choice, to target) (rules []string) {
	add := func(applies bool, rule string) {
		if applies {
			rules = append(rules, rule)
		}
	}
	some := func(is func(steer.Target) bool) bool { return slices.ContainsFunc(c.Targets, is) }
	split := c.Policy.Fixed || c.Targets[len(c.Targets)-1].Leg > 0 || c.Policy.Traffic != nil && len(c.Policy.Traffic.Split) > 0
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
	if p.deps.Shares != nil { // such a Source has the policy of one service only
		return
	}
	for _, t := range c.Used {
		_, _ = p.deps.Source.Policy(ctx, t.Service)
	}
}
