package doctor

import (
	"context"

	"consul.internal/model/condition"
	"consul.internal/rpc"
)

// replication checks whether a secondary datacenter has stopped replicating from the primary.
func (p *checker) replication(ctx context.Context) {
	if !p.hasLeader {
		return
	}
	var primary rpc.PrimaryStatus
	err := p.get(ctx, "/v1/operator/federation/primary", &primary)
	switch {
	case err != nil && p.Node.PrimaryDatacenter != p.Node.Datacenter:
		p.found.Add(condition.RightMissing.Under("replication").With("operator:read"),
			"could not ask the leader about replication from the primary datacenter: %v", err)
	case primary.ReplicationStopped:
		dc := primary.Datacenter
		p.found.Add(condition.ReplicationStopped.Under("replication").With(dc),
			"replication is stopped: the primary datacenter %s does not hold the data that this datacenter has copied from it", dc)
	}
}
