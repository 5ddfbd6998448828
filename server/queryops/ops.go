// Package queryops stores and executes prepared queries.
package queryops

import (
	"consul.internal/rpc"
	"consul.internal/server/backend"
)

// Ops implements the RPC handlers for prepared queries.
type Ops struct{ *backend.Backend }

// New returns an Ops and registers its handlers with b.
func New(b *backend.Backend) *Ops {
	s := &Ops{Backend: b}
	backend.Handle(b, rpc.QueryApply, s.apply)
	backend.Handle(b, rpc.QueryGet, s.get)
	backend.Handle(b, rpc.QueryList, s.list)
	backend.Handle(b, rpc.QueryExplain, s.explain)
	backend.Handle(b, rpc.QueryExecute, s.execute)
	backend.Handle(b, rpc.QueryExecuteRemote, s.ExecuteRemote)
	return s
}
