package view

import (
	"slices"
	"time"

	"consul.internal/model/catalog"
)

// maxReturnWait is longer than the leader needs to notice that a node is back. With the time to reconnect, it stays below the 5 s for
// which a name may be stale (R3).
const maxReturnWait = 2750 * time.Millisecond

// returnWait keeps a client agent from denying its own services after a partition. The agent reconnects sooner than the leader marks its
// node as alive, so the first answers of the session list its instances as failed.
//
// If an instance of this node was healthy in the last known answer, and only serfHealth is critical in the new one, lookups go on getting
// the last known answer. No heartbeat confirms it, so it is stale. entry.actual follows the subscription meanwhile. An entry's wait ends
// with the first change after which that condition no longer holds. All waits end after maxReturnWait, or when WaitIndex must show a change.
//
// The mirror's mu guards all fields.
type returnWait struct {
	until   time.Time
	entries map[*entry]struct{} // those that wait
}

// begin starts the time for a new session. Entries that still wait keep their deadline, so that short sessions cannot extend it.
func (w *returnWait) begin() {
	if len(w.entries) == 0 {
		w.until, w.entries = time.Now().Add(maxReturnWait), map[*entry]struct{}{}
	}
}

func (w *returnWait) isOpen() bool { return time.Now().Before(w.until) }

// awaitsReturn reports whether e keeps its value old, and then records now as its actual value.
func (r *receiver) awaitsReturn(e *entry, old, now *value) bool {
	w := &r.returning
	earlier := old != nil && !r.upstream.current(old) && old.position.sameLife(now.position)
	if !w.isOpen() || !earlier || !losesOwnInstance(r.deps.Node, old.service, now.service) {
		delete(w.entries, e)
		return false
	}
	w.entries[e], e.actual = struct{}{}, now
	same := *old // copy, because waiters detect an answer by a change of pointer
	e.value.Store(&same)
	e.wake()
	return true
}

// endReturnWait gives the waiting entries their actual values, and returns any entries that exceed the budget.
func (r *receiver) endReturnWait() (excess []*entry) {
	for e := range r.returning.entries {
		if now := e.actual; now != nil && !e.removed() && r.upstream.current(now) && !r.restore.inherited(e) {
			e.actual = nil
			excess = append(excess, r.entries.setValue(e, e.value.Load(), now)...)
		}
	}
	r.returning = returnWait{}
	return excess
}

// losesOwnInstance reports whether an instance on the node is healthy in old, and critical in now only because of serfHealth.
func losesOwnInstance(node string, old, now *Service) bool {
	if node == "" || old == nil || now == nil {
		return false
	}
	failsOwnCheck := func(c *catalog.Check) bool { return c.Status == catalog.Critical && c.CheckID != catalog.SerfHealth }
	return slices.ContainsFunc(now.Instances, func(i *catalog.Instance) bool {
		if !catalog.EqualFold(i.Node.Name, node) || i.Status() != catalog.Critical || slices.ContainsFunc(i.Checks, failsOwnCheck) {
			return false
		}
		return slices.ContainsFunc(old.Instances, func(was *catalog.Instance) bool {
			return instanceKey(was) == instanceKey(i) && was.Status() != catalog.Critical
		})
	})
}
