package pools

import (
	"slices"

	"consul.internal/gossip"
	"consul.internal/lan"
)

// Almost all events of a large pool are about client agents. They change no list of servers, so they must not cost the copy of all
// members that refresh makes.

// isOfClient reports whether an event is about a client agent that this agent has not known as a server.
func (p *Pools) isOfClient(e lan.Event) bool {
	if e.Member.Tags["role"] != gossip.RoleClient {
		return false
	}
	for id, sv := range p.Servers() {
		if id == e.Member.ID || sv.Name == e.Member.Name {
			return false
		}
	}
	p.keys.mu.Lock()
	defer p.keys.mu.Unlock()
	return !slices.Contains(p.keys.open.Servers, e.Member.Name)
}

// noteClient is the part of refresh that depends on client agents.
func (p *Pools) noteClient(e lan.Event) {
	p.refreshing.Lock()
	defer p.refreshing.Unlock()
	p.updateClientKey(e)
	p.deps.ServersSet()
	p.recordDatacenter()
	p.NotifyLeader()
}
