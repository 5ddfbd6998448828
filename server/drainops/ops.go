// Package drainops starts, previews and ends drains.
package drainops

import (
	"consul.internal/rpc"
	"consul.internal/server/backend"
)

// Ops implements the RPC handlers and the leader task for drains.
type Ops struct{ *backend.Backend }

// New returns an Ops and registers its handlers with b.
func New(b *backend.Backend) *Ops {
	s := &Ops{Backend: b}
	backend.Handle(b, rpc.DrainPreview, s.preview)
	backend.Handle(b, rpc.DrainStart, s.start)
	backend.Handle(b, rpc.DrainCancel, s.cancel)
	backend.Handle(b, rpc.DrainList, s.list)
	return s
}
