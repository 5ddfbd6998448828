package pools

import (
	"sync"
	"time"

	"consul.internal/gossip"
	"consul.internal/internal/version"
	"consul.internal/lan"
	"consul.internal/model/catalog"
)

// oldClients caches the result of findOldClients, because every connection of release 0.5.0 asks for it repeatedly.
type oldClients struct {
	mu    sync.Mutex
	at    time.Time
	nodes map[string]bool
}

// IsTooOldForNames implements push.Deps.TooOld.
func (p *Pools) IsTooOldForNames(node string) bool {
	old := &p.oldClients
	old.mu.Lock()
	defer old.mu.Unlock()
	if time.Since(old.at) > time.Second {
		old.nodes, old.at = findOldClients(p.members()), time.Now()
	}
	return old.nodes[catalog.Fold(node)]
}

// findOldClients returns the folded names of the live client agents that would ignore the drain of a node, forwarded zones and client
// networks. Release 0.4.0 obeys those, so its answers are better with current names than with stale ones.
func findOldClients(members []lan.Member) map[string]bool {
	found := map[string]bool{}
	for _, m := range members {
		if m.Server == nil && m.Status == gossip.StatusAlive && version.IsBeforeRelease4(m.Tags["build"]) {
			found[catalog.Fold(m.Name)] = true
		}
	}
	return found
}
