package backend

import (
	"cmp"
	"context"

	"consul.internal/internal/fault"
)

// defaultMaxObjects is the default of Config.MaxObjects.
const defaultMaxObjects = 100_000

// CheckRoom returns an error if a request may not add to the stored objects of a kind. Replication and restores do not ask.
func (s *Backend) CheckRoom(ctx context.Context, kind string, stored int) error {
	limit := cmp.Or(s.Config.MaxObjects, defaultMaxObjects)
	if stored < limit {
		return nil
	}
	full := fault.Newf(fault.Invalid, "datacenter %s has %d %s, and the limit is %d; delete some first", s.Config.Datacenter, stored, kind, limit)
	return cmp.Or(s.VerifyLeader(ctx), full) // a follower's count may be outdated
}
