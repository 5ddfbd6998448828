package query

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"consul.internal/model/catalog"
)

// briefText is how many bytes of the services' metadata Brief keeps as they are, and how many further ones it keeps without
// duplicates. That metadata becomes the TXT records of one answer, which holds a quarter of it.
const briefText = 256 << 10

// Brief returns copies of instances with only what DNS uses for a prepared query. The checks are collapsed into their worst status. Tags and
// the settings of proxies are left out. The nodes keep their metadata, by which drains select them.
func Brief(instances []*catalog.Instance) []*catalog.Instance {
	checks := map[catalog.Status][]*catalog.Check{catalog.Passing: nil}
	var text textBudget
	out := make([]*catalog.Instance, len(instances))
	for _, i := range inFixedOrder(instances) { // each execution shuffles them, but must keep the same metadata
		inst := instances[i]
		status, s := inst.Status(), *inst.Service
		if _, known := checks[status]; !known {
			checks[status] = []*catalog.Check{{Status: status}}
		}
		s.Tags, s.SocketPath, s.Meta = nil, "", text.keep(s.Meta)
		s.Proxy = catalog.Proxy{DestinationServiceName: s.Proxy.DestinationServiceName, DestinationServiceID: s.Proxy.DestinationServiceID}
		out[i] = &catalog.Instance{Node: inst.Node, Service: &s, Checks: checks[status], HealthySince: inst.HealthySince}
	}
	return out
}

// inFixedOrder returns the indexes of instances, sorted by node and service ID.
func inFixedOrder(instances []*catalog.Instance) []int {
	order := make([]int, len(instances))
	for i := range order {
		order[i] = i
	}
	slices.SortFunc(order, func(i, j int) int {
		a, b := instances[i], instances[j]
		return cmp.Or(cmp.Compare(a.Node.Name, b.Node.Name), cmp.Compare(a.Service.ID, b.Service.ID))
	})
	return order
}

// textBudget counts the metadata that Brief has kept.
type textBudget struct {
	whole, distinct int
	seen            map[[2]string]bool // the pairs that were kept after whole had reached briefText
}

// keep returns the part of a service's metadata that fits into the budget, and the keys that have an effect on answers.
func (b *textBudget) keep(meta map[string]string) (kept map[string]string) {
	if b.whole < briefText {
		for k, v := range meta {
			b.whole += len(k) + len(v)
		}
		return meta
	}
	if b.seen == nil {
		b.seen = map[[2]string]bool{}
	}
	for _, k := range slices.Sorted(maps.Keys(meta)) {
		pair := [2]string{k, meta[k]}
		switch {
		case strings.HasPrefix(k, "dns-"), strings.HasPrefix(k, "svcb-"), k == catalog.MetaFollowed:
		case b.distinct >= briefText || b.seen[pair]:
			continue
		default:
			b.seen[pair], b.distinct = true, b.distinct+len(k)+len(meta[k])
		}
		if kept == nil {
			kept = map[string]string{}
		}
		kept[k] = meta[k]
	}
	return kept
}
