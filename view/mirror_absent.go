package view

import "time"

// WasAbsentError wraps the error of a lookup in a remote datacenter that lacked the name when it was last heard of. R1 allows an empty
// answer with the stale mark then. DNS does not give one, because resolvers cache a denial and programs do not see the mark.
type WasAbsentError struct {
	Err error
	Age time.Duration // since the name was last known to be absent
}

func (e *WasAbsentError) Error() string { return e.Err.Error() }

func (e *WasAbsentError) Unwrap() error { return e.Err }

// noteAbsence wraps err in a WasAbsentError if the last name index or full copy of a remote datacenter lacks s. The caller holds m.mu.
func (m *Mirror) noteAbsence(s Subject, err error) error {
	if m.cfg.LostAfter == 0 {
		return err
	}
	last := m.full.lastKnown(s, &m.index)
	if last == nil && m.index.lacked(s.hash(), m.entries[s]) {
		last = m.index.absent
	}
	if last == nil || !last.absent() {
		return err
	}
	return &WasAbsentError{err, m.stateAt(last, time.Now()).Age}
}
