package state

import (
	"cmp"
	"slices"
	"time"

	"consul.internal/model/catalog"
	"consul.internal/model/dnszone"
	"consul.internal/model/history"
)

// This file reports added and removed names to history.Removals.

// keepsHistory reports whether the transaction's changes enter the history.Log. Replayed log entries do not.
func (t *Txn) keepsHistory() bool { return t.s.history != nil && !t.s.feedHeld }

// SetAppended records when the leader has appended the current log entry. That time dates the history of the catalog, and has
// no effect on the tables.
func (t *Txn) SetAppended(at time.Time) { t.appended = at }

// ReconcileRemovals compares the removed names with the state, after changes that the history has missed. Only the goroutine that
// writes the state may call it.
func (s *State) ReconcileRemovals() {
	switch {
	case s.history == nil:
	case s.Index() == 0:
		s.history.Removals().Reset()
	default:
		s.history.Removals().Reconcile(func(zone string) func(string) bool {
			if zone == "" {
				return s.HasService
			}
			if _, z := s.Zone(nil, zone); z != nil {
				return z.HasName
			}
			return nil
		})
	}
}

// noteServiceNames notes the services that the current log entry has added and removed.
func (t *Txn) noteServiceNames() {
	if !t.keepsHistory() {
		return
	}
	c := history.NameChange{Entry: t.index, Left: t.counts.Services}
	if t.counts.Servers > 0 {
		c.Left-- // no user has registered the service "consul"
	}
	for key, old := range t.names {
		now, _ := get[*nameRow](t, tableNames, key)
		if old == nil && now != nil {
			c.Added = append(c.Added, catalog.Fold(now.Name))
		} else if old != nil && now == nil {
			c.Removed = append(c.Removed, catalog.Fold(old.Name))
		}
	}
	t.noteNames(c)
}

// noteZoneNames notes the names that the current log entry has added to a zone, and removed from it. Either version may be nil.
func (t *Txn) noteZoneNames(old, now *dnszone.Zone) {
	if !t.keepsHistory() || old == nil {
		return
	}
	c := history.NameChange{Zone: old.Name, Entry: t.index, Stamp: t.revisions.stamp}
	if now == nil || now.Settings.Type() != old.Settings.Type() {
		c.Dropped = true
	} else {
		c.Left = now.Names()
		now.Changes(old, func(was, is *dnszone.Set) {
			name := cmp.Or(was, is).Name
			if had, has := old.HasName(name), now.HasName(name); has && !had {
				c.Added = append(c.Added, name)
			} else if had && !has {
				c.Removed = append(c.Removed, name)
			}
		})
		c.Removed = slices.Compact(c.Removed) // the sets of a name are visited together
	}
	t.noteNames(c)
}

func (t *Txn) noteNames(c history.NameChange) {
	if c.Dropped || len(c.Added)+len(c.Removed) > 0 {
		c.Appended = t.appended
		t.nameChanges = append(t.nameChanges, c)
	}
}

func (t *Txn) commitNames() {
	for _, c := range t.nameChanges {
		c.Committed = t.index
		t.s.history.Removals().Record(c)
	}
}
