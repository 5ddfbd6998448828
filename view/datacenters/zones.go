package datacenters

import (
	"context"
	"errors"

	"consul.internal/model/dnszone"
	"consul.internal/view"
)

// Zones returns the DNS zones that are known to exist, or nil.
func (w *Views) Zones(ctx context.Context) *dnszone.List { return w.deps.Own.Zones(ctx) }

// Zone returns the DNS zone with the given apex, or nil. All its names come together. While the token is refused, it returns
// the last copy with the error.
func (w *Views) Zone(ctx context.Context, apex, _ string) (*dnszone.Zone, view.State, error) {
	d, st, err := w.deps.Own.Document(ctx, "", view.ZoneSubject(apex))
	if errors.Is(err, view.ErrNoRights) {
		if last := w.deps.Own.LastZone(apex); last != nil && !last.Empty() {
			return last, st, err
		}
	}
	if d == nil || d.Zone == nil {
		return nil, st, err
	}
	expired, unready := d.Zone.Readiness()
	if unready != nil {
		return nil, st, unready
	}
	st.Stale = st.Stale || expired
	return d.Zone, st, err
}
