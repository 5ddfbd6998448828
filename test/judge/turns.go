package judge

import (
	"fmt"
	"net/http"
	"strings"
)

// listsTakeTurns makes each running agent of a datacenter as busy as an endless list would, and queues a read behind that list.
// No promise is suspended for this fault, so it finds whatever waits behind users' reads (G17).
func (w *world) listsTakeTurns() undo {
	longRead := "/v1/catalog/nodes?filter=" + strings.Repeat("Node==a+or+", 30) + "Node==b" // the catalog is too small for a long list
	dc := w.anyDatacenter()
	var listing []*Agent
	for _, m := range w.all(dc) {
		if agent := w.running(m); agent != nil && agent.endListing == nil {
			agent.endListing = agent.HoldTurn(w.t.Context())
			listing = append(listing, agent)
		}
	}
	for _, agent := range listing {
		w.commands.Go(func() { request(w.t.Context(), agent, mayAll.secret(), http.MethodGet, longRead, nil) })
	}
	return w.begin("lists take all turns", fmt.Sprint(dc), func() {
		for _, agent := range listing {
			agent.endListing()
			agent.endListing = nil
		}
	})
}
