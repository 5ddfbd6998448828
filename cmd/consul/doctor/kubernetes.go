package doctor

import (
	"context"
	"fmt"

	"github.com/hashicorp/consul/api"

	"consul.internal/model/catalog"
	"consul.internal/model/condition"
)

// kubernetes checks that consul-kubernetes is keeping each Kubernetes cluster in the catalog up to date.
func (p *checker) kubernetes(ctx context.Context) {
	if !p.hasLeader {
		return
	}
	matching := func(format string, arg any) *api.QueryOptions {
		return (&api.QueryOptions{Filter: fmt.Sprintf(format, arg)}).WithContext(ctx)
	}
	nodes, _, err := p.client.Catalog().Nodes(matching("%q in Meta", catalog.MetaKubernetes))
	if err != nil {
		p.unchecked("kubernetes", "the Kubernetes clusters", err)
		return
	}
	for _, n := range nodes {
		switch stale := n.Meta[catalog.MetaStale]; {
		case n.Meta[catalog.MetaKubernetes] == "":
		case n.Meta[catalog.MetaHeartbeat] == "":
			p.found.Add(condition.KubernetesNoHeartbeats,
				"cluster %s sends no heartbeats, so nothing notices if consul-kubernetes dies", n.Node)
		case stale == "":
			p.found.Pass("kubernetes", "cluster %s is up to date", n.Node)
		case stale == catalog.StaleOutdated:
			p.found.Add(condition.KubernetesOutdated,
				"the instances of cluster %s are stale: consul-kubernetes runs, but cannot keep them up to date", n.Node)
		default:
			state := "stale"
			if checks, _, _ := p.client.Health().Node(n.Node, matching("CheckID == %q", catalog.HeartbeatCheck)); len(checks) > 0 {
				state = "critical"
			}
			p.found.Add(condition.KubernetesSilent,
				"the instances of cluster %s are %s: consul-kubernetes sends no heartbeats", n.Node, state)
		}
	}
}
