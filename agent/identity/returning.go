package identity

import (
	"sync"
	"time"

	"consul.internal/model/trust"
)

// returnGap is the longest time between two visits of a client agent that waits for a rebuild: the pause between two beacons, its
// search for former servers, and a margin.
const returnGap = 5 * time.Second

// returningClients records when the client agents from before a rebuild have last come for an exchange. Until one has the new gossip
// key, the exchange is its only sign of life.
type returningClients struct {
	mu   sync.Mutex
	last map[string]time.Time // by name
}

func (k *Keeper) noteVisit(peer *trust.Machine) {
	s, r := k.State(), &k.returning
	record := s.Ledger.Clients[peer.ID()]
	if record == nil || record.Epoch >= s.Ledger.Rebuild.Epoch {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.last == nil {
		r.last = map[string]time.Time{}
	}
	r.last[record.Name] = time.Now()
}

// IsReturning reports whether a client agent is alive, but may not have been let into the rebuilt site yet.
func (k *Keeper) IsReturning(name string) bool {
	k.returning.mu.Lock()
	defer k.returning.mu.Unlock()
	return time.Since(k.returning.last[name]) < returnGap
}
