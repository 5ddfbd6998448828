package datacenters

import (
	"context"

	"consul.internal/model/arrival"
	"consul.internal/view"
)

// Refresh is view.Mirror.Refresh for the mirror of c's datacenter. It reports true if there is no such mirror.
func (w *Views) Refresh(ctx context.Context, c *arrival.Change) bool {
	m := w.mirrorOf(c.Datacenter)
	return m == nil || m.Refresh(ctx, c)
}

// mirrorOf returns the mirror of a datacenter, or nil. It creates none.
func (w *Views) mirrorOf(dc string) *view.Mirror {
	if w.own(dc) {
		m, _ := w.deps.Own.(*view.Mirror) // nil on a server
		return m
	}
	if r := (*w.mirrors.Load())[dc]; r != nil {
		return r.mirror
	}
	return nil
}
