package agent

import (
	"strings"
	"time"

	"consul.internal/model/catalog"
	"consul.internal/model/definition"
)

// unconfirmed reports whether the check has failed while the servers may still take it for unchecked.
// It must then be sent even if its content is the same, so that its sessions end.
func (e *checkEntry) unconfirmed() bool {
	return e.graced && !e.unchecked && e.check.Status == catalog.Critical
}

// uncheckedOf returns the IDs of those checks that are unchecked. mu must be held.
func (s *state) uncheckedOf(all []*catalog.Check) (ids []string) {
	for _, c := range all {
		if s.checks[c.CheckID].unchecked {
			ids = append(ids, c.CheckID)
		}
	}
	return ids
}

// aliasesUnchecked reports whether alias is an alias check of this node that is critical only because
// the checks that it depends on are unchecked. mu must be held.
func (s *state) aliasesUnchecked(id string, alias *checkEntry) bool {
	d := alias.def
	if d == nil || d.Kind() != definition.AliasCheck || d.AliasNode != "" && !strings.EqualFold(d.AliasNode, s.node.Name) {
		return false
	}
	found := false
	for other, e := range s.checks {
		if other == id || e.check.Status != catalog.Critical || !inAlias(e.check, d.AliasService) {
			continue
		}
		if !e.unchecked {
			return false
		}
		found = true
	}
	return found
}

// Synced reports whether the catalog has this node with the current status of every check. The leader
// waits for that before it lets the node return to the answers.
func (l *Local) Synced() bool {
	s := l.state
	s.mu.RLock()
	defer s.mu.RUnlock()
	for _, e := range s.checks {
		if !e.synced && !e.pending {
			return false
		}
	}
	return s.nodeSynced
}

// resendDelay is the time after ReportUnsynced in which the leader marks this node's checks critical.
const resendDelay = 2 * time.Second

// ReportUnsynced answers the leader, which has waited for Synced in vain. If it returns true, the leader
// marks all checks critical, and so the agent sends them again after resendDelay.
func (l *Local) ReportUnsynced() bool {
	if l.Synced() {
		return false
	}
	due := time.Now().Add(resendDelay)
	l.syncer.resendAt.Store(&due)
	l.syncer.changed()
	return true
}

// resendChecks marks all checks as out of sync if ReportUnsynced has made that due. It reports whether it did.
func (s *Syncer) resendChecks() bool {
	due := s.resendAt.Load()
	if due == nil || time.Now().Before(*due) || !s.resendAt.CompareAndSwap(due, nil) {
		return false
	}
	s.state.mu.Lock()
	defer s.state.mu.Unlock()
	for _, e := range s.state.checks {
		e.synced = false
	}
	return true
}
