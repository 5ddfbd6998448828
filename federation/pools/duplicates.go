package pools

import (
	"consul.internal/model/condition"
	"consul.internal/rpc"
)

// Problems returns a line for each second cluster of a datacenter's name.
func (p *Pools) Problems() []condition.FederationProblem {
	if pool := p.wan.Load(); pool != nil {
		return pool.Problems()
	}
	return nil
}

// Recheck is wan.Pool.Recheck.
func (p *Pools) Recheck(addr string) {
	if pool := p.wan.Load(); pool != nil {
		pool.Recheck(addr)
	}
}

// AcceptCluster implements server.Clusters. The router has the cluster's servers when it returns.
func (p *Pools) AcceptCluster(dc string) (string, error) {
	pool := p.wan.Load()
	if pool == nil {
		return "", nil
	}
	defer p.refresh()
	return pool.AcceptCluster(dc)
}

// Unused implements server.Clusters.
func (p *Pools) Unused(dc, cluster string) bool {
	pool := p.wan.Load()
	return pool != nil && pool.Unused(dc, cluster)
}

// Successor implements server.Clusters.
func (p *Pools) Successor(dc string) rpc.Caller {
	if pool := p.wan.Load(); pool != nil {
		if sv, ok := pool.Successor(dc); ok {
			return p.router.Unlisted(toRemoteRoute(sv))
		}
	}
	return nil
}
