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
	// subscriberLimit is how long a server may take to notice that a subscriber is gone. Its writes time out after 30 s.
	subscriberLimit = 35 * time.Second
)

// startSessions creates sessions that nobody renews and sessions for locks, while the ledger is open and until ctx is done.
func (w *world) startSessions(ctx context.Context, wg *sync.WaitGroup) {
	w.startContenders(ctx, wg)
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

// noSessions returns an error while a datacenter has a session. A leader ends one after twice its TTL (docs/reference/kv.md).
func (w *world) noSessions() error {
	for dc := range w.layout.datacenters() {
		if _, all := w.stateOf(dc).Sessions().List(nil); len(all) > 0 {
			return fmt.Errorf("%s still has %d sessions that nobody has renewed, such as one of %s", dc, len(all), all[0].Node)
		}
	}
	return nil
}

// noStraySubscribers returns an error while the servers serve more push sessions for a datacenter than the agents have.
// Each subscription belongs to such a session, and ends with it.
func (w *world) noStraySubscribers() error {
	for dc := range w.layout.datacenters() {
		var total int
		var subscribers []*machine
		byServer := map[string]int{}
		for _, m := range w.active() {
			served, subscribes := m.agent.subscribers(dc.String())
			if total += served; served > 0 {
				byServer[m.Name] = served
			}
			if subscribes {
				subscribers = append(subscribers, m)
			}
		}
		if total > len(subscribers) {
			return fmt.Errorf("the servers have the push sessions %v for the names of %s, but only %v subscribe", byServer, dc, subscribers)
		}
	}
	return nil
}
