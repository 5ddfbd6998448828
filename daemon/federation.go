package daemon

import (
	"consul.internal/model/condition"
)

// federationLinks returns this server's links with other datacenters.
func (d *Daemon) federationLinks() []condition.Link {
	if pool := d.pools.WAN(); pool != nil {
		return pool.Links()
	}
	return nil
}

// federationProblems returns the faults between datacenters that this server's components have found. Each source
// answers from memory, and is open before the server takes calls.
func (d *Daemon) federationProblems() []condition.FederationProblem {
	var all []condition.FederationProblem
	all = append(all, d.srv.Replicator.PromotionProblems()...)
	all = append(all, d.mux.PacketProblems()...)
	all = append(all, d.pools.Problems()...)
	return all
}
