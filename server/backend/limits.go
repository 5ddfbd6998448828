package backend

import (
	"cmp"
	"context"

	"consul.internal/internal/fault"
)

// defaultMaxObjects is the default of Config.MaxObjects.
const defaultMaxObjects = 100_000

// CheckRoom returns an error if stored, the current number of objects of a kind, has reached Config.MaxObjects. Replication and
// restores skip this check.
func (s *Backend) CheckRoom(ctx context.Context, kind string, stored int) error {
	limit := cmp.Or(s.Config.MaxObjects, defaultMaxObjects)
	if stored < limit {
		return nil
	}
	full := fault.Newf(fault.Invalid, "datacenter %s has %d %s, and the limit is %d; delete some first", s.Config.Datacenter, stored, kind, limit)
	return cmp.Or(s.VerifyLeader(ctx), full) // a follower's count may be outdated
}
