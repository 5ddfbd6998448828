package agent

import (
	"strings"
	"time"

	"consul.internal/model/catalog"
	"consul.internal/model/definition"
)

// unconfirmed reports whether the check has failed while the servers may still record it as not yet run. Both states are critical,
// but only a real failure invalidates sessions. The check must therefore be sent even if its content is unchanged.
func (e *checkEntry) unconfirmed() bool {
	return e.graced && !e.unchecked && e.check.Status == catalog.Critical
}

// staysUnchecked reports whether the check is still unchecked when it is registered again or the agent restarts. An initial status
// that the servers have accepted counts as a result.
func (e *checkEntry) staysUnchecked() bool {
	return e.unchecked && (e.check.Status == catalog.Critical || e.known == nil)
}

// uncheckedOf returns the IDs of the checks in all that have no result yet (see checkEntry.unchecked). mu must be held.
func (s *state) uncheckedOf(all []*catalog.Check) (ids []string) {
	for _, c := range all {
		if s.checks[c.CheckID].unchecked {
			ids = append(ids, c.CheckID)
		}
	}
	return ids
}

// aliasesUnchecked reports whether an alias check is critical only because the local checks that it depends on have not run yet. It
// returns false for other kinds of checks. mu must be held.
func (s *state) aliasesUnchecked(id string, alias *checkEntry) bool {
	return s.aliasesOnly(id, alias, func(e *checkEntry) bool { return e.unchecked })
}

// aliasesOnly reports whether an alias check depends on critical local checks, and all of them match. mu must be held.
func (s *state) aliasesOnly(id string, alias *checkEntry, matches func(*checkEntry) bool) bool {
	d := alias.def
	if d == nil || d.Kind() != definition.AliasCheck || (d.AliasNode != "" && !strings.EqualFold(d.AliasNode, s.node.Name)) {
		return false
	}
	found := false
	for other, e := range s.checks {
		if other == id || e.check.Status != catalog.Critical || !inAlias(e.check, d.AliasService) || !s.counts(e) {
			continue
		}
		if !matches(e) {
			return false
		}
		found = true
	}
	return found
}

// Synced reports whether the catalog has this node and the current status of all its checks. The leader waits for Synced before it
// puts a returning node back into query results.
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

// resendDelay is how long the agent waits after a report over gossip before it resends its checks. The leader needs this time to mark
// the checks critical first.
const resendDelay = 2 * time.Second

// ReportUnsynced reports whether the agent is still out of sync. The leader asks for this report when its wait for Synced times
// out. A true result makes the leader mark all of the node's checks critical, so the agent resends them after resendDelay.
func (l *Local) ReportUnsynced() bool {
	if l.Synced() {
		return false
	}
	l.syncer.planResend()
	return true
}

// planResend makes the first pass after resendDelay compare with the catalog, and send the checks that differ.
func (s *Syncer) planResend() {
	due := time.Now().Add(resendDelay)
	s.resendAt.Store(&due)
	s.changed()
}

// resendChecks marks all checks as out of sync if the resend that planResend scheduled is due. It reports whether the resend
// was due.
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
