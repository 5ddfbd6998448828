package judge

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"sync"
	"time"
)

const (
	sessionTTL   = 10 * time.Second
	sessionPause = 6 * time.Second
)

// startSessions creates sessions that nobody renews, while the ledger is open and until ctx is done.
func (w *world) startSessions(ctx context.Context, wg *sync.WaitGroup) {
	for dc := range w.layout.datacenters() {
		w.every(ctx, wg, sessionPause, func(r *rand.Rand) {
			w.mu.Lock()
			open := w.ledger.open
			w.mu.Unlock()
			if open && w.try(ctx, pick(r, w.all(dc)), http.MethodPut, "/v1/session/create", object{"TTL": sessionTTL.String()}) != nil {
				w.count(&w.counts.Writes, "session")
			}
		})
	}
}

// noSessions returns an error while a datacenter has a session. A leader ends one after twice its TTL (docs/keys.md).
func (w *world) noSessions() error {
	for dc := range w.layout.datacenters() {
		if _, all := w.stateOf(dc).Sessions().List(nil); len(all) > 0 {
			return fmt.Errorf("%s still has %d sessions that nobody has renewed, such as one of %s", dc, len(all), all[0].Node)
		}
	}
	return nil
}
