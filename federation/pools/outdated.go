package pools

import (
	"slices"

	"consul.internal/gossip"
	"consul.internal/internal/version"
	"consul.internal/lan"
	"consul.internal/model/capability"
)

// Outdated returns the live local client agents that do not support the given capability level, and the remote datacenters that
// have a live server below that level. Both lists are sorted.
func (p *Pools) Outdated(level capability.Level) (agents, datacenters []string) {
	if pool := p.LAN(); pool != nil {
		agents = outdatedClients(pool.Members(), level)
	}
	for _, sv := range p.remoteServers() {
		if sv.Level < level && !sv.Failed {
			datacenters = append(datacenters, sv.Datacenter)
		}
	}
	slices.Sort(datacenters)
	return agents, slices.Compact(datacenters)
}

// outdatedClients returns the sorted names of the live client agents that do not support level. Client agents advertise no
// capability level, so it is inferred from the build tag and from lan.TagPings, which release 0.3.0 introduced.
func outdatedClients(members []gossip.AgentMember, level capability.Level) (names []string) {
	const levelOfRelease3 = 7
	for _, m := range members {
		old := m.Tags[lan.TagPings] == "" || (level > levelOfRelease3 && version.IsRelease3(m.Tags["build"]))
		if m.Server == nil && m.Status == gossip.StatusAlive && old {
			names = append(names, m.Name)
		}
	}
	slices.Sort(names)
	return names
}
