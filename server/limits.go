package server

import (
	"cmp"
	"context"

	"consul.internal/internal/fault"
)

// defaultMaxObjects is the default of Config.MaxObjects.
const defaultMaxObjects = 100_000

// checkRoom returns an error if a request may not add to the stored objects of a kind. Replication and restores do not ask.
func (s *Server) checkRoom(ctx context.Context, kind string, stored int) error {
	limit := cmp.Or(s.cfg.MaxObjects, defaultMaxObjects)
	if stored < limit {
		return nil
	}
	full := fault.Newf(fault.Invalid, "datacenter %s has %d %s, and the limit is %d; delete some first", s.cfg.Datacenter, stored, kind, limit)
	return cmp.Or(s.verifyLeader(ctx), full) // a follower's count may be outdated
}
