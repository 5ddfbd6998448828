package authdns

import (
	"context"
	"slices"
	"time"

	"consul.internal/model/catalog"
	"consul.internal/steer"
	"consul.internal/view"
	"consul.internal/view/resolve"
)

// choose decides which instances receive the traffic for the queried service name. It applies splits and failover, or spans
// datacenters for "any" and "all". The receiver is a value, so that q does not escape to the heap for other kinds of names.
// exists reports whether the service was found anywhere, even without a matching instance.
func (q query) choose() (c steer.Choice, exists bool) {
	opt := &q.z.opt
	n := &resolve.Name{
		Source: q.z.src.Service, Service: q.name.Label, Datacenter: q.name.Datacenter, Client: q.z.ClientAt(q.client), Now: time.Now(),
		Datacenters: opt.Datacenters, Policy: opt.Policy,
		Tagged: q.name.Tag != "" || q.name.Port != 0, OnlyPassing: opt.OnlyPassing, OneHop: true,
		Narrow: func(dc string, all []*catalog.Instance) []*catalog.Instance { return q.in(dc).matching(all) },
		Order:  func(dc string, healthy []*catalog.Instance) { q.in(dc).order(healthy) },
	}
	n.LocalUntil, _ = q.ctx.Deadline()
	if opt.NoPolicies {
		n.Policy = func(string, *catalog.Policy) *catalog.Policy { return nil }
	}
	everywhere := q.everywhere()
	if q.name.ID != "" && !everywhere {
		q.pin(n)
	}
	if everywhere {
		n.Datacenter = ""
		c = n.Everywhere(q.ctx, q.remoteCtx, q.name.Datacenter == labelAll).Choose(q.remoteCtx)
	} else {
		c = n.Route(q.ctx, q.remoteCtx).Choose(q.remoteCtx)
	}
	return c, n.HasFound()
}

// pin adjusts n so that a query for one service ID never resolves to a different instance. It disables the service's resolver,
// traffic policy and drains for that query.
func (q *query) pin(n *resolve.Name) {
	source, narrow := n.Source, n.Narrow
	n.Source = func(ctx context.Context, dc, service string) (*view.Service, view.State, error) {
		svc, st, err := source(ctx, dc, service)
		asked := q.z.sameDatacenter(dc, q.name.Datacenter) && catalog.EqualFold(service, q.name.Label)
		if asked && svc != nil && q.name.SelectsID(svc.Instances) {
			svc = new(*svc)
			svc.Rules = nil
		}
		return svc, st, err
	}
	n.Narrow = func(dc string, all []*catalog.Instance) []*catalog.Instance {
		if q.z.sameDatacenter(dc, q.name.Datacenter) && len(all) > 0 && catalog.EqualFold(all[0].Service.Name, q.name.Label) {
			return narrow(dc, all)
		}
		other := q.in(dc)
		other.name.ID = ""
		return other.matching(all)
	}
}

// in returns a copy of q whose name refers to the given datacenter.
func (q query) in(datacenter string) *query {
	q.name.Datacenter = catalog.Fold(datacenter)
	return &q
}

// undrained returns insts without the drained instances. If all are drained, it returns them all.
func (q *query) undrained(svc *view.Service, insts []*catalog.Instance) []*catalog.Instance {
	if svc == nil || svc.Rules == nil || len(svc.Rules.Drains) == 0 {
		return insts
	}
	now := time.Now()
	t := steer.Target{Drains: steer.InEffect(svc.Rules.Drains, now, true)}
	for _, i := range insts {
		t.Add(i, steer.Healthy)
	}
	if q.choice = steer.Choose(steer.Policy{Now: now}, []steer.Target{t}); len(q.choice.Used) == 0 {
		return nil
	}
	return q.choice.Used[0].Instances
}

// sameDatacenter reports whether a and b name the same datacenter; "" means the local one.
func (z *Zone) sameDatacenter(a, b string) bool {
	own := func(dc string) string {
		if dc == "" {
			return z.opt.Datacenter
		}
		return dc
	}
	return catalog.EqualFold(own(a), own(b))
}

// matching returns the instances that have the query's tag, ID and port.
func (q *query) matching(all []*catalog.Instance) []*catalog.Instance {
	name := q.name.among(all)
	if name.Tag == "" && name.Port == 0 && name.ID == "" && name.PortName == "" {
		return all
	}
	return slices.DeleteFunc(slices.Clone(all), func(i *catalog.Instance) bool {
		switch {
		case name.Tag != "" && !i.HasTag(name.Tag):
			return true
		case name.ID != "" && !name.hasID(i):
			return true
		}
		return name.lacksPort(i) || (name.Port != 0 && q.port(i) != int(name.Port))
	})
}
