package pools

import (
	"slices"
	"strings"
	"sync"
	"time"

	"consul.internal/gossip"
	"consul.internal/internal/version"
	"consul.internal/model/catalog"
)

// unsupportedNodes caches the result of findUnsupported, because every connection of release 0.5.0 asks for it repeatedly.
type unsupportedNodes struct {
	mu    sync.Mutex
	at    time.Time
	nodes map[subscriber]bool
}

// subscriber is what a server knows about the agent that opens a subscription.
type subscriber struct {
	node   string // folded
	server bool
}

// RunsUnsupported reports whether the build tag of a subscriber shows an unsupported release. It implements push.Deps.Unsupported.
func (p *Pools) RunsUnsupported(node string, server bool) bool {
	u := &p.unsupported
	u.mu.Lock()
	defer u.mu.Unlock()
	if time.Since(u.at) > time.Second {
		u.nodes, u.at = findUnsupported(p.Members(false), p.Members(true)), time.Now()
	}
	return u.nodes[subscriber{catalog.Fold(node), server}]
}

// findUnsupported returns the live members that run an unsupported release. A subscribing server does not state its datacenter, so a
// name does not count if a server of release 0.5.0 has it too. Later releases are recognized by their handshake.
func findUnsupported(lan, wan []catalog.Member) map[subscriber]bool {
	found := map[subscriber]bool{}
	for i, m := range slices.Concat(lan, wan) {
		if i >= len(lan) {
			m.Name = strings.TrimSuffix(m.Name, "."+m.Tags["dc"])
		}
		who := subscriber{catalog.Fold(m.Name), m.Tags["role"] == gossip.RoleServer}
		switch _, seen := found[who]; {
		case version.IsRelease5(m.Tags["build"]):
			found[who] = false
		case !seen && version.IsUnsupported(m.Tags["build"]) && gossip.Status(m.Status) == gossip.StatusAlive:
			found[who] = true
		}
	}
	return found
}
