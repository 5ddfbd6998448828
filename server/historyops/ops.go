// Package historyops lists, compares and undoes changes.
package historyops

import (
	"consul.internal/rpc"
	"consul.internal/server/backend"
)

// Ops implements the RPC handlers for the lasting history.
type Ops struct{ *backend.Backend }

// New returns an Ops and registers its handlers with b.
func New(b *backend.Backend) *Ops {
	s := &Ops{Backend: b}
	backend.Handle(b, rpc.RevisionList, s.list)
	backend.Handle(b, rpc.RevisionGet, s.get)
	backend.Handle(b, rpc.RevisionUndo, s.undo)
	backend.Handle(b, rpc.RevisionUndoRecords, s.undoRecords)
	return s
}
