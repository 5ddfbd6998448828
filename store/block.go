package store

import (
	"context"

	"consul.internal/store/fsm"
)

// ChangeBlock writes, marks or deletes a token block, a record that makes this datacenter refuse a token.
func (s *Store) ChangeBlock(ctx context.Context, c *fsm.ChangeBlock) (uint64, error) {
	_, index, err := s.apply(ctx, fsm.TypeBlock, c)
	return index, err
}
