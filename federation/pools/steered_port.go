package pools

import (
	"slices"

	"consul.internal/gossip"
)

// tagSteeredFull marks a member whose steered port refuses lists. A tag needs no call, and ends with the agent.
const tagSteeredFull = "steered_full"

// AnnounceSteeredPort tells the LAN pool whether this agent's steered port refuses lists. It sends nothing unless that has changed.
func (p *Pools) AnnounceSteeredPort(full bool) {
	pool := p.lan.Load()
	if pool == nil {
		return
	}
	_ = pool.EditTags(func(tags map[string]string) { // after an error, the tags spread with the next state exchange
		if full {
			tags[tagSteeredFull] = "1"
		} else {
			delete(tags, tagSteeredFull)
		}
	})
}

// FullSteeredPorts returns the live members whose steered port refuses lists, sorted.
func (p *Pools) FullSteeredPorts() (nodes []string) {
	for _, m := range p.members() {
		if m.Status == gossip.StatusAlive && m.Tags[tagSteeredFull] != "" {
			nodes = append(nodes, m.Name)
		}
	}
	slices.Sort(nodes)
	return nodes
}
