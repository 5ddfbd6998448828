package store

import (
	"context"

	"consul.internal/model/capability"
	"consul.internal/store/fsm"
)

// ChangeBlock writes, marks or deletes a token block, a record that makes this datacenter refuse a token. A write first checks that
// all servers support blocks. Marking and deleting skip that check, because a stored block already requires the support. The caller
// must therefore mark or delete only blocks that exist.
func (s *Store) ChangeBlock(ctx context.Context, c *fsm.ChangeBlock) (uint64, error) {
	if c.Put != nil {
		if err := s.RequireLevel(capability.Federation); err != nil {
			return 0, err
		}
	}
	_, index, err := s.applyAtLeast(ctx, capability.Federation, fsm.TypeBlock, c)
	return index, err
}
