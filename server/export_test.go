package server

import "context"

// LockZones takes the turn to write DNS zones.
func (s *Server) LockZones(ctx context.Context) (unlock func(), err error) { return s.lockZones(ctx) }
