package state

import (
	"consul.internal/model/catalog"
	"consul.internal/model/changefeed"
)

// Fork returns a copy of s that shares its records. Writes to the copy do not affect s, its feed or its blocking queries.
func (s *State) Fork() *State {
	db := s.db.Load()
	copied := &State{feed: func(changefeed.Batch) {}, feedHeld: true}
	trial := &database{MemDB: db.Snapshot(), immediate: db.immediate}
	trial.counts.Store(db.counts.Load())
	copied.db.Store(trial)
	copied.index.Store(s.Index())
	return copied
}

// Assume returns the state as it would be after the change callback has run. It does not modify s.
func (s *State) Assume(change func(*Txn) error) (*State, error) {
	copied := s.Fork()
	tx := copied.Begin(copied.Index() + 1)
	if err := change(tx); err != nil {
		tx.Abort()
		return nil, err
	}
	tx.Commit()
	return copied, nil
}

// ServiceNamesOn returns the service name of each instance on a node, by folded service ID.
func (s *State) ServiceNamesOn(node string) map[string]string {
	names := map[string]string{}
	for service := range s.ServicesOn(node) {
		names[catalog.Fold(service.ID)] = service.Name
	}
	return names
}
