package pools

import (
	"slices"

	"consul.internal/gossip"
	"consul.internal/internal/version"
	"consul.internal/lan"
	"consul.internal/model/capability"
)

// Outdated returns the live client agents of this datacenter whose release lacks a command level, and the remote datacenters in
// which a live server is below it. Both lists are sorted.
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

// outdatedClients goes by lan.TagPings, which release 0.3.0 introduced, and by the build. Client agents advertise no command level.
func outdatedClients(members []gossip.AgentMember, level capability.Level) (names []string) {
	const levelOfRelease3 = 7
	for _, m := range members {
		old := m.Tags[lan.TagPings] == "" || level > levelOfRelease3 && version.IsRelease3(m.Tags["build"])
		if m.Server == nil && m.Status == gossip.StatusAlive && old {
			names = append(names, m.Name)
		}
	}
	slices.Sort(names)
	return names
}
