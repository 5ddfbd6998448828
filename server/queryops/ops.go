// Package queryops stores and executes prepared queries.
package queryops

import (
	"consul.internal/rpc"
	"consul.internal/server/backend"
)

// Ops has the handlers of prepared queries.
type Ops struct{ *backend.Backend }

// New registers the handlers at b.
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
