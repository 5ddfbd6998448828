package proxy

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"consul.internal/catalog"
	"consul.internal/definition"
	"consul.internal/view"
)

const (
	// maxRedirects breaks service-resolver redirect loops, and maxFailovers limits the number of
	// failover targets. DNS lookups use the same limits.
	maxRedirects = 8
	maxFailovers = 32
)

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
// ConnectTimeout. If the all flag is false, it stops at the first target that has instances.
// It returns an error if no instance is found.
func (p *Proxy) resolve(ctx context.Context, to target, all bool) (found []Result, timeout time.Duration, err error) {
	home, rules, subset, err := p.lookUp(ctx, catalog.Target{Service: to.name, Datacenter: to.datacenter})
	if len(home.Instances) > 0 {
		found = append(found, home)
	}
	if rules != nil {
		if rules.Mesh != nil {
			timeout = rules.Mesh.ConnectTimeout
		}
		targets, ok := rules.Failover[subset]
		if !ok {
			targets = rules.Failover["*"]
		}
		for _, t := range targets[:min(len(targets), maxFailovers)] {
			if len(found) > 0 && !all {
				break
			}
			t.Service, t.Datacenter = cmp.Or(t.Service, home.Service), cmp.Or(t.Datacenter, home.Datacenter)
			if next, _, _, _ := p.lookUp(ctx, t); len(next.Instances) > 0 {
				found = append(found, next)
			}
		}
	}
	if len(found) > 0 {
		return found, timeout, nil
	}
	return nil, timeout, cmp.Or(err, fmt.Errorf("%s has no healthy instance in the mesh of %s; see: consul explain SOURCE %[1]s", home.Service, cmp.Or(home.Datacenter, p.cfg.Datacenter)))
}

// lookUp follows t's redirects and returns the final target's healthy instances, resolver rules
// and subset.
func (p *Proxy) lookUp(ctx context.Context, t catalog.Target) (res Result, rules *view.Rules, subset string, err error) {
	for range maxRedirects {
		res = Result{Datacenter: p.datacenter(t.Datacenter), Service: t.Service}
		svc, err := p.deps.Source.Endpoints(ctx, res.Datacenter, res.Service)
		if svc == nil {
			return res, nil, "", err
		}
		if rules = svc.Rules; rules != nil && rules.Redirect != nil {
			to := rules.Redirect
			next := catalog.Target{Service: cmp.Or(to.Service, t.Service), Subset: to.Subset, Datacenter: cmp.Or(to.Datacenter, t.Datacenter)}
			if !catalog.EqualFold(next.Service, t.Service) || p.datacenter(next.Datacenter) != res.Datacenter {
				t = next
				continue
			}
			t.Subset = cmp.Or(to.Subset, t.Subset)
		}
		subset = cmp.Or(t.Subset, rules.Default())
		for _, i := range svc.Instances {
			if status := i.Status(); (status == catalog.Passing || status == catalog.Warning && !rules.OnlyPassing(subset)) && rules.In(subset, i) {
				res.Instances = append(res.Instances, i)
			}
		}
		return res, rules, subset, nil
	}
	return res, nil, "", fmt.Errorf("the service-resolver of %s redirects in a circle: remove one Redirect", t.Service)
}
