package steer

import (
	"math/rand/v2"
	"time"

	"consul.internal/model/catalog"
	"consul.internal/model/query"
)

// Registered is what one datacenter has of the service of a prepared query.
type Registered struct {
	Datacenter string
	Instances  []*catalog.Instance
	Policy     *catalog.Policy
	Drains     []*catalog.Drain
}

// Select returns the candidates of a prepared query, which have one site with its instances in random order. spelled is true if the
// request names the datacenter.
func (r Registered) Select(q *query.Service, now time.Time, spelled bool) Candidates {
	site, policy := Site{Datacenter: r.Datacenter}, QueryPolicy(r.Policy)
	spills := policy != nil && policy.SpillBelow+policy.MinHealthy > 0
	for _, i := range r.Instances {
		if q.Matches(i) {
			site.Instances = append(site.Instances, i)
		} else if spills && q.Describes(i) { // its checks are omitted
			site.Failing = append(site.Failing, Other{Instance: &catalog.Instance{Node: i.Node, Service: i.Service}, Health: HealthOf(i, true)})
		}
	}
	rand.Shuffle(len(site.Instances), func(i, j int) { site.Instances[i], site.Instances[j] = site.Instances[j], site.Instances[i] })
	if len(site.Instances) > 0 { // hide drains from a token that may read none of the instances
		site.Drains = InEffect(r.Drains, now, spelled)
	}
	return Candidates{Policy: policy, Sites: []Site{site}}
}
