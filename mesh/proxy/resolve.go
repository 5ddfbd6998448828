package proxy

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"consul.internal/model/catalog"
	"consul.internal/model/definition"
	"consul.internal/steer"
	"consul.internal/view"
)

// maxRedirects breaks service-resolver redirect loops. DNS lookups use the same limit.
const maxRedirects = 8

// target is the service or prepared query that a program connects to.
type target struct {
	datacenter, peer, name string // case-folded
	query                  bool
}

func (p *Proxy) targetOf(u definition.Upstream) target {
	return target{p.datacenter(u.Datacenter), u.Peer, catalog.Fold(u.Name), u.Type == definition.UpstreamQuery}
}

// datacenter returns the case-folded datacenter name, or "" for the local datacenter.
func (p *Proxy) datacenter(name string) string {
	if catalog.EqualFold(name, p.cfg.Datacenter) {
		return ""
	}
	return catalog.Fold(name)
}

// resolve returns a service's healthy instances in order of preference, and its resolver's
// ConnectTimeout. If the all flag is false, it stops at the first target that has instances, unless
// these may be outdated. It returns an error if no instance is found.
func (p *Proxy) resolve(ctx context.Context, to target, all bool) (found []Result, timeout time.Duration, err error) {
	home, rules := p.lookUp(ctx, catalog.Target{Service: to.name, Datacenter: to.datacenter}, "", nil)
	if to.datacenter != "" && home.Datacenter == to.datacenter {
		home.Lost = false // an upstream that spells out its datacenter keeps its last known instances
	}
	if rules != nil && rules.Mesh != nil {
		timeout = rules.Mesh.ConnectTimeout
	}
	var failover []steer.Lookup
	for _, t := range rules.FailoverOf(catalog.Target{Service: home.Service, Subset: home.Subset, Datacenter: home.Datacenter}) {
		failover = append(failover, func(ctx context.Context) steer.Target {
			next, _ := p.lookUp(ctx, t, home.Service, rules)
			return next
		})
	}
	c := steer.Collect(ctx, steer.Policy{All: all}, home, failover)
	if !all && len(c.Used) > 0 && c.Used[0].State != steer.Current && c.Used[0].Datacenter != "" {
		c = steer.Collect(ctx, steer.Policy{All: true}, home, failover) // with more to try, a dead instance gets less time
	}
	for _, t := range c.Used {
		found = append(found, Result{t.Datacenter, t.Service, t.Instances})
	}
	if len(found) > 0 {
		return found, timeout, nil
	}
	return nil, timeout,
		cmp.Or(c.Err, home.Err, fmt.Errorf("%s has no healthy instance in the mesh of %s; see: consul explain SOURCE %[1]s",
			home.Service, cmp.Or(home.Datacenter, p.cfg.Datacenter)))
}

// lookUp follows t's redirects and returns the final target with its healthy instances, and its resolver's rules.
// For a failover target, home and homeRules are the service that has failed over and its rules.
func (p *Proxy) lookUp(ctx context.Context, t catalog.Target, home string, homeRules *view.Rules) (steer.Target, *view.Rules) {
	for range maxRedirects {
		svc, st, err := p.deps.Source.Endpoints(ctx, p.datacenter(t.Datacenter), t.Service)
		found := st.Target(err)
		found.Datacenter, found.Service, found.Err = p.datacenter(t.Datacenter), t.Service, err
		if svc == nil {
			return found, nil
		}
		rules := svc.Rules
		if rules != nil && rules.Redirect != nil {
			t = view.Redirect(t, *rules.Redirect)
			if t.Service != found.Service || p.datacenter(t.Datacenter) != found.Datacenter {
				continue
			}
		}
		found.Subset = cmp.Or(t.Subset, rules.Default())
		if t.Service == home {
			rules = rules.Defining(found.Subset, homeRules)
		}
		for _, i := range svc.Instances {
			status := i.Status()
			if (status == catalog.Passing || status == catalog.Warning && !rules.OnlyPassing(found.Subset)) && rules.In(found.Subset, i) {
				found.Instances = append(found.Instances, i)
			}
		}
		return found, rules
	}
	circle := fmt.Errorf("the service-resolver of %s redirects in a circle: remove one Redirect", t.Service)
	return steer.Target{Service: t.Service, State: steer.Unknown, Err: circle}, nil
}
