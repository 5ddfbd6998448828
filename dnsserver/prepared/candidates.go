package prepared

import (
	"reflect"
	"slices"

	"consul.internal/model/catalog"
	"consul.internal/steer"
)

// sites returns the answer's candidate instances by datacenter, or nil if it has no candidates.
func (a *Answer) sites() []steer.Site {
	if a.Candidates == nil {
		return nil
	}
	return a.Candidates.Sites
}

// held returns all instances that the answer keeps in memory, including candidates and failing instances.
func (a *Answer) held() []*catalog.Instance {
	all := slices.Clip(a.Instances)
	for _, s := range a.sites() {
		all = append(all, s.Instances...)
		for _, o := range s.Failing {
			all = append(all, o.Instance)
		}
	}
	return all
}

// sameSites reports whether the candidates of two answers have the same datacenters, drains and numbers of instances.
func (a *Answer) sameSites(o *Answer) bool {
	return slices.EqualFunc(a.sites(), o.sites(), func(s, t steer.Site) bool {
		return s.Datacenter == t.Datacenter && len(s.Instances) == len(t.Instances) && reflect.DeepEqual(s.Drains, t.Drains)
	})
}
