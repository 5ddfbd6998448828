package store

import (
	"context"
	"slices"

	"consul.internal/model/catalog"
	"consul.internal/store/fsm"
)

// StartDrain stores a drain. It returns the index of the log entry.
func (s *Store) StartDrain(ctx context.Context, d *catalog.Drain) (uint64, error) {
	_, index, err := s.apply(ctx, fsm.TypeDrain, &fsm.ChangeDrain{Start: d, KeepNames: true})
	return index, err
}

// EndDrain deletes a drain and returns it, or nil if no drain has the ID.
func (s *Store) EndDrain(ctx context.Context, id string) (*catalog.Drain, error) {
	_, all := s.state.Drains(nil)
	if !slices.ContainsFunc(all, func(d *catalog.Drain) bool { return d.ID == id }) {
		return nil, nil
	}
	result, _, err := s.apply(ctx, fsm.TypeDrain, &fsm.ChangeDrain{End: id})
	d, _ := result.(*catalog.Drain)
	return d, err
}
