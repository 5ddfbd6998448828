package resolve

import (
	"cmp"
	"context"
	"slices"
	"sync"

	"consul.internal/internal/future"
	"consul.internal/model/catalog"
)

// splitter is the service-splitter of a service. Only mesh endpoints have one.
type splitter struct {
	of   catalog.Target // the service before its redirect
	legs []catalog.Leg
}

// hasSplit reports whether the traffic policy of f divides the name's traffic.
func (n *Name) hasSplit(f *lookupResult) bool {
	return n.Datacenter == "" && !n.Direct && f.Policy != nil && len(f.Policy.Split) > 0
}

// divide expands a split leg that points to another service. It uses that service's traffic policy split or, failing that, its
// service-splitter. above lists the services whose splits led to p, and parts is the number of legs so far.
func (n *Name) divide(ctx context.Context, p part, above []string, parts int) []part {
	switch {
	case len(above) >= catalog.MaxNesting || parts >= catalog.MaxParts:
	case n.hasSplit(&p.lookupResult) && !slices.Contains(above, catalog.Fold(p.Service)):
		return n.split(ctx, p, above)
	case p.splitter != nil && !slices.Contains(above, catalog.Fold(p.splitter.of.Service)):
		return n.bySplitter(ctx, p, above)
	}
	return []part{p}
}

// bySplitter looks up the legs of whole.splitter. As in Consul, a service-splitter applies before the service's redirect, and its
// legs stay in the datacenter in which the service was looked up.
func (n *Name) bySplitter(ctx context.Context, whole part, above []string) (parts []part) {
	var wg sync.WaitGroup
	defer wg.Wait()
	s, total := whole.splitter, 0.0
	legs := s.legs[:min(len(s.legs), catalog.MaxParts)]
	waits := make([]func() lookupResult, len(legs))
	for i, l := range legs {
		total += l.Weight
		to := catalog.Target{Service: cmp.Or(l.To.Service, s.of.Service), Subset: l.To.Subset, Datacenter: s.of.Datacenter}
		waits[i] = future.Go(&wg, func() lookupResult { return n.start(ctx, ctx, to, nil).behind(whole.lookupResult) })
	}
	above = append(slices.Clip(above), catalog.Fold(s.of.Service))
	for i, l := range legs {
		p := part{whole.weight * l.Weight / cmp.Or(total, 1), waits[i]()}
		if l.To.Service != "" && l.To.Subset == "" {
			parts = append(parts, n.divide(ctx, p, above, len(parts))...)
		} else {
			parts = append(parts, p)
		}
	}
	return parts
}
