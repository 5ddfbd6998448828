package dns

import (
	"net/http"

	"consul.internal/httpapi/edge"
	"consul.internal/rpc"
)

// Unanswered returns a handler that lists the agents that fail to serve a user-defined DNS zone. The servers authorize the request.
func Unanswered(b *edge.Base) edge.Handler {
	return func(_ http.ResponseWriter, r *http.Request) (any, error) {
		out, err := rpc.Call(r.Context(), b.Caller, rpc.ZoneUnanswered, &rpc.UnansweredRequest{Target: edge.Target(r)})
		if err != nil {
			return nil, err
		}
		out.Zones, out.NotAsked = edge.List(out.Zones), edge.List(out.NotAsked)
		return out, nil
	}
}
