package datacenters

import (
	"context"

	"consul.internal/model/arrival"
	"consul.internal/view"
)

// Refresh is view.Mirror.Refresh for the mirror of c's datacenter. It reports true if there is no such mirror.
func (w *Views) Refresh(ctx context.Context, c *arrival.Change) bool {
	if m, mirrored := w.deps.Own.(*view.Mirror); mirrored && w.own(c.Datacenter) {
		return m.Refresh(ctx, c)
	}
	r := (*w.mirrors.Load())[c.Datacenter]
	return r == nil || r.mirror.Refresh(ctx, c)
}
