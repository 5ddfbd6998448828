package steer

import (
	"slices"

	"consul.internal/model/arrival"
	"consul.internal/model/catalog"
)

// ResultLacks reports whether the result of a prepared query gives out an instance that a change takes out. c may be nil.
func ResultLacks(change *arrival.Change, datacenter string, instances []*catalog.Instance, c *Candidates) bool {
	if c == nil {
		return change.IsMissingFrom(datacenter, instances, nil)
	}
	return slices.ContainsFunc(c.Sites, func(s Site) bool { return change.IsMissingFrom(s.Datacenter, s.Instances, s.Drains) })
}
