package daemon

import (
	"consul.internal/model/condition"
)

func (d *Daemon) federationLinks() []condition.Link {
	if pool := d.pools.WAN(); pool != nil {
		return pool.Links()
	}
	return nil
}

// federationProblems collects the cross-datacenter problems that this server's components have detected. Each component answers
// from memory, and is open before the server accepts RPCs.
func (d *Daemon) federationProblems() []condition.FederationProblem {
	var all []condition.FederationProblem
	all = append(all, d.srv.Replicator.PromotionProblems()...)
	all = append(all, d.mux.PacketProblems()...)
	all = append(all, d.pools.Problems()...)
	return all
}
