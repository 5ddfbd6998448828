package datacenters

import (
	"consul.internal/model/lookups"
	"consul.internal/view"
)

// Status returns the status of a remote datacenter's mirror. A datacenter without a mirror is stale.
func (w *Views) Status(dc string) view.MirrorStatus {
	r := (*w.mirrors.Load())[dc]
	if r == nil {
		return view.MirrorStatus{State: view.State{Stale: true}}
	}
	return r.mirror.Status()
}

// Presence says from memory whether a service exists.
func (w *Views) Presence(n lookups.Name) lookups.Presence {
	if w.own(n.Datacenter) {
		return w.deps.Own.Presence(n.Label)
	}
	if m := w.mirrorOf(n.Datacenter); m != nil {
		return m.Presence(n.Label)
	}
	return lookups.Unsure
}
