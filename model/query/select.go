package query

import (
	"slices"
	"strings"

	"consul.internal/model/catalog"
)

// Matches reports whether the query selects an instance.
func (s *Service) Matches(i *catalog.Instance) bool {
	switch s.status(i) {
	case catalog.Critical:
		return false
	case catalog.Warning:
		if s.OnlyPassing {
			return false
		}
	}
	return s.Describes(i)
}

// Describes reports whether an instance has the query's tags and metadata, whatever its health.
func (s *Service) Describes(i *catalog.Instance) bool {
	return s.tagged(i) && holds(i.Node.Meta, s.NodeMeta) && holds(i.Service.Meta, s.ServiceMeta)
}

// status returns the worst status of the checks that are not ignored.
func (s *Service) status(i *catalog.Instance) catalog.Status {
	if len(s.IgnoreCheckIDs) == 0 {
		return i.Status()
	}
	worst := catalog.Passing
	for _, c := range i.Checks {
		if slices.Contains(s.IgnoreCheckIDs, c.CheckID) {
			continue
		}
		if w := catalog.Worst([]*catalog.Check{c}); w == catalog.Critical || (w == catalog.Warning && worst == catalog.Passing) {
			worst = w
		}
	}
	return worst
}

func (s *Service) tagged(i *catalog.Instance) bool {
	for _, tag := range s.Tags {
		unwanted, not := strings.CutPrefix(tag, "!")
		if (not && i.HasTag(unwanted)) || (!not && !i.HasTag(tag)) {
			return false
		}
	}
	return true
}

func holds(have, want map[string]string) bool {
	for k, v := range want {
		if got, ok := have[k]; !ok || got != v {
			return false
		}
	}
	return true
}

// Enabled reports whether there is any failover target.
func (f *Failover) Enabled() bool {
	return f.NearestN > 0 || len(f.Datacenters) > 0 || len(f.Targets) > 0
}

// Plan returns the datacenters to fail over to, in order and without duplicates. The known argument lists all datacenters, nearest
// first; a target that it lacks is skipped. An unreachable datacenter, as reported by lost, stays in the result but does not count
// towards NearestN.
func (f *Failover) Plan(local string, known []string, lost func(datacenter string) bool) []string {
	var plan []string
	add := func(dc string) bool {
		at := slices.IndexFunc(known, func(k string) bool { return catalog.EqualFold(k, dc) })
		if at < 0 || catalog.EqualFold(dc, local) || slices.Contains(plan, known[at]) {
			return false
		}
		plan = append(plan, known[at])
		return true
	}
	if len(f.Targets) > 0 {
		for _, t := range f.Targets {
			if t.Peer == "" {
				add(t.Datacenter)
			}
		}
		return plan
	}
	nearest := 0
	for _, dc := range known {
		if nearest < f.NearestN && add(dc) && !lost(dc) {
			nearest++
		}
	}
	for _, dc := range f.Datacenters {
		add(dc)
	}
	return plan
}

// Limited returns the first limit instances, or all instances if limit is not positive.
func Limited(instances []*catalog.Instance, limit int) []*catalog.Instance {
	if limit > 0 && limit < len(instances) {
		return instances[:limit]
	}
	return instances
}
