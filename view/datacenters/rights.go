package datacenters

import "context"

// Reauthorize rechecks the ACL tokens of all subscribers to remote datacenters.
func (w *Views) Reauthorize(ctx context.Context) {
	for _, r := range *w.mirrors.Load() {
		r.relay.Reauthorize(ctx)
	}
}
