package store

import (
	"context"

	"consul.internal/internal/fault"
	"consul.internal/store/fsm"
)

// ChangeConfig writes or deletes a config entry. done is false if a check-and-set condition failed.
func ChangeConfig(ctx context.Context, s *Store, c *fsm.ChangeConfig) (done bool, err error) {
	r, _, err := s.apply(ctx, fsm.TypeConfig, c)
	if err != nil {
		return false, err
	}
	done, ok := r.(bool)
	if !ok {
		return false, fault.Newf(fault.Unknown,
			"bug: the write of a config entry returned %T instead of true or false; please report this", r)
	}
	return done, nil
}
