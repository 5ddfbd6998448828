package store

import (
	"context"
	"slices"

	"consul.internal/model/capability"
	"consul.internal/model/catalog"
	"consul.internal/store/fsm"
)

// StartDrain stores a drain. It returns the index of the log entry.
func (s *Store) StartDrain(ctx context.Context, d *catalog.Drain) (uint64, error) {
	level := s.continuityOr(capability.First)
	_, index, err := s.applyAtLeast(ctx, level, fsm.TypeDrain, &fsm.ChangeDrain{Start: d, KeepNames: level == capability.Continuity})
	return index, err
}

// EndDrain deletes a drain and returns it, or nil if no drain has the ID. It does not check that all servers support drains,
// because a stored drain already requires that support.
func (s *Store) EndDrain(ctx context.Context, id string) (*catalog.Drain, error) {
	_, all := s.state.Drains(nil)
	if !slices.ContainsFunc(all, func(d *catalog.Drain) bool { return d.ID == id }) {
		return nil, nil // avoid a log entry that older servers could not apply
	}
	result, _, err := s.applyAtLeast(ctx, capability.Steering, fsm.TypeDrain, &fsm.ChangeDrain{End: id})
	d, _ := result.(*catalog.Drain)
	return d, err
}
