package datacenters

import (
	"context"
	"maps"
	"slices"

	"consul.internal/model/arrival"
	"consul.internal/model/catalog"
	"consul.internal/steer"
	"consul.internal/view"
)

// copies holds services and mesh endpoints of one datacenter. A value may be nil.
type copies map[view.Subject]*view.Service

// displacedBy returns the names that may be left with drained instances alone, and the names that lead to them. Those of c.Moves count
// even if this agent has no copy yet, because a later lookup could fetch the drained instances without their replacement.
func displacedBy(c *arrival.Change, held copies, onlyPassing bool) map[arrival.Name]bool {
	names := map[arrival.Name]bool{}
	for _, name := range c.Moves.Names {
		names[name] = true
	}
	for subject, service := range held {
		for _, narrowing := range exhausted(c, service, onlyPassing) {
			name := arrival.Name{Service: subject.Name, Mesh: subject.Kind == view.KindEndpoints, Narrowing: narrowing}
			names[name] = true
			for _, name.Service = range c.Services {
				if narrowing == (arrival.Narrowing{}) || mayPassOn(c, held[view.Subject{Kind: subject.Kind, Name: name.Service}]) {
					names[name] = true
				}
			}
		}
	}
	return names
}

// mayPassOn reports whether one of c.Services may lead to the tags and ports of another one. s may be nil.
func mayPassOn(c *arrival.Change, s *view.Service) bool {
	return s == nil || !slices.ContainsFunc(s.Instances, c.Selects) || (s.Rules != nil && s.Rules.Redirect != nil)
}

// held is view.Mirror.Held for any datacenter.
func (w *Views) held(ctx context.Context, c *arrival.Change) copies {
	if m := w.mirrorOf(c.Datacenter); m != nil {
		return m.Held(c)
	}
	if !w.own(c.Datacenter) {
		return nil
	}
	held, names := copies{}, c.Services
	if c.AllServices {
		all, _ := w.ServiceNames() // a server that cannot list its names gives out none of them
		names = all.Services
	}
	for _, name := range names {
		held[view.ServiceSubject(name)], _, _ = w.deps.Own.Service(ctx, "", name)
		held[view.EndpointsSubject(name)], _, _ = w.deps.Own.Endpoints(ctx, "", name)
	}
	return held
}

// exhausted returns the parts of a service in which c leaves no healthy instance. It returns the whole service if that has subsets,
// because one of them may be empty. s may be nil.
func exhausted(c *arrival.Change, s *view.Service, onlyPassing bool) []arrival.Narrowing {
	if s == nil || s.Rules == nil { // the drain would be among the rules
		return nil
	}
	isHealthy := func(i *catalog.Instance) bool { return steer.HealthOf(i, onlyPassing) == steer.Healthy }
	parts := map[arrival.Narrowing]bool{}
	for _, i := range s.Instances {
		if c.Selects(i) && isHealthy(i) {
			for _, n := range arrival.NarrowingsOf(i) {
				parts[n] = true
			}
		}
	}
	whole := parts[arrival.Narrowing{}] && len(s.Rules.Subsets) > 0
	// A server has a second to do this for all services, so it reads only as many of the remaining instances as it needs.
	for _, i := range s.Instances {
		if len(parts) == 0 {
			break
		}
		isDrained := c.Selects(i) || slices.ContainsFunc(s.Rules.Drains, func(d *catalog.Drain) bool { return d.Covers(i) })
		if !isDrained && isHealthy(i) {
			for _, n := range arrival.NarrowingsOf(i) {
				delete(parts, n)
			}
		}
	}
	if whole {
		parts[arrival.Narrowing{}] = true
	}
	return slices.Collect(maps.Keys(parts))
}
