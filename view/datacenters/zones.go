package datacenters

import (
	"context"

	"consul.internal/model/dnszone"
	"consul.internal/view"
)

// Zones returns the DNS zones that are known to exist, or nil.
func (w *Views) Zones(ctx context.Context) *dnszone.List { return w.deps.Own.Zones(ctx) }

// Zone returns the complete DNS zone with the given apex, or nil. While the token is refused, it returns the last known copy of the
// zone along with the error.
func (w *Views) Zone(ctx context.Context, apex, name string) (*dnszone.Zone, view.State, error) {
	return w.deps.Own.Zone(ctx, apex, name)
}
