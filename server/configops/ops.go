// Package configops serves config entries and intentions.
package configops

import (
	"consul.internal/rpc"
	"consul.internal/server/backend"
)

// Ops implements the RPC handlers and the leader task for config entries.
type Ops struct {
	*backend.Backend
	chainLock backend.Lock // held while an entry of configentry.ChainKinds is checked and written
}

// New returns an Ops and registers its handlers with b.
func New(b *backend.Backend) *Ops {
	s := &Ops{Backend: b, chainLock: backend.NewLock()}
	backend.Handle(b, rpc.ConfigApply, s.apply)
	backend.Handle(b, rpc.ConfigGet, s.get)
	backend.Handle(b, rpc.ConfigList, s.list)
	handleIntentions(s)
	return s
}
