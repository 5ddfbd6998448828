package pools

import (
	"slices"

	"consul.internal/gossip"
	"consul.internal/lan"
)

// Outdated returns the live client agents of this datacenter that predate release 0.3.0, and the remote datacenters in
// which a live server is below the given command level. Both lists are sorted.
func (p *Pools) Outdated(level int) (agents, datacenters []string) {
	if pool := p.LAN(); pool != nil {
		agents = outdatedClients(pool.Members())
	}
	for _, sv := range p.remoteServers() {
		if sv.Level < level && !sv.Failed {
			datacenters = append(datacenters, sv.Datacenter)
		}
	}
	slices.Sort(datacenters)
	return agents, slices.Compact(datacenters)
}

// outdatedClients goes by lan.TagPings, which release 0.3.0 introduced. Client agents advertise no command level.
func outdatedClients(members []gossip.AgentMember) (names []string) {
	for _, m := range members {
		if m.Server == nil && m.Status == gossip.StatusAlive && m.Tags[lan.TagPings] == "" {
			names = append(names, m.Name)
		}
	}
	slices.Sort(names)
	return names
}
