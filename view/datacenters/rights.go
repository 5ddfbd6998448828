package datacenters

import "context"

// Reauthorize checks the tokens of all subscribers to remote datacenters again.
func (w *Views) Reauthorize(ctx context.Context) {
	for _, r := range *w.mirrors.Load() {
		r.relay.Reauthorize(ctx)
	}
}
