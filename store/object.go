package store

import (
	"context"

	"consul.internal/store/fsm"
)

// ChangeObject writes or deletes an object of a generic kind. A deletion skips the check that all servers support the kind,
// so the caller must delete only objects that exist.
func (s *Store) ChangeObject(ctx context.Context, c *fsm.ChangeObject) error {
	if len(c.Object.Value) > 0 {
		if err := s.RequireLevel(c.Object.Level); err != nil {
			return err
		}
	}
	_, _, err := s.applyAtLeast(ctx, c.Object.Level, fsm.TypeObject, c)
	return err
}
