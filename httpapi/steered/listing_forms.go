package steered

import (
	"cmp"
	"encoding/hex"
	"slices"

	"consul.internal/httpapi/edge"
	"consul.internal/internal/cpu"
	"consul.internal/internal/filter"
	"consul.internal/model/catalog"
)

// encodeServices gives res the body of /v1/catalog/services. A name has the tags of its local instances and of its answer.
func encodeServices(t *cpu.Turn, res *result, q *question, answers []*result) {
	services := make(map[string][]string, len(answers))
	for _, a := range answers {
		local, others := a.listed()
		name := spelling(local, others)
		matching, err := q.matching(t, slices.Concat(local, others))
		res.err = cmp.Or(res.err, err)
		for _, i := range matching {
			key := name
			if i.Service.Name != name && q.narrows() && !slices.Contains(others, i) { // as on port 8500
				key = i.Service.Name
			}
			tags := edge.List(services[key])
			for _, tag := range i.Service.Tags {
				if !slices.Contains(a.switchedOff, tag) {
					tags = append(tags, tag)
				}
			}
			services[key] = tags
		}
	}
	for name, tags := range services {
		slices.Sort(tags)
		services[name] = slices.Compact(tags)
	}
	encode(res, services)
}

// listed returns the instances whose tags the list shows for a name: all local ones, and the others of its answer.
func (res *result) listed() (local, others []*catalog.Instance) {
	if res.home != nil {
		local = res.home.Instances
	}
	for _, e := range res.entries {
		if !e.atHome {
			others = append(others, e.Instance)
		}
	}
	return local, others
}

// spelling returns the name of the oldest local instance, or else of the first other one. Instances may differ in letter case.
func spelling(local, others []*catalog.Instance) string {
	if len(local) == 0 {
		return others[0].Service.Name
	}
	byAge := func(a, b *catalog.Instance) int { return cmp.Compare(a.Service.CreateIndex, b.Service.CreateIndex) }
	return slices.MinFunc(local, byAge).Service.Name
}

// SteeringCheck is the ID of the check whose output is a hash of all answers. Traefik's watch wakes only if the body changes, and
// neither a weight nor an instance without checks would show in the other checks.
const SteeringCheck = "_steering"

// encodeChecks gives res the body of /v1/health/state/any.
func encodeChecks(t *cpu.Turn, res *result, q *question, answers []*result, steering digest) {
	type key struct{ datacenter, node, id, service string }
	seen := map[key]bool{} // the checks of a node belong to each of its instances
	var checks []*catalog.Check
	for _, a := range answers {
		for _, e := range a.entries {
			for _, c := range e.Checks {
				if k := (key{e.Node.Datacenter, c.Node, c.CheckID, c.ServiceName}); !seen[k] && q.selectsNode(e.Node) {
					checks, seen[k] = append(checks, c), true
				}
			}
		}
	}
	checks = append(checks, &catalog.Check{
		CheckID: SteeringCheck, Name: "Steering", Status: catalog.Passing, Output: hex.EncodeToString(steering[:]), ServiceTags: []string{},
	})
	checks, res.err = filter.Slice(t, q.checkFilter, checks)
	encode(res, edge.List(checks))
}
