package httpapi

import (
	"net/http"

	"consul.internal/httpapi/edge"
	"consul.internal/rpc"
)

// disconnectedAgents serves GET /v1/operator/disconnected-agents.
func (s operatorAPI) disconnectedAgents(_ http.ResponseWriter, r *http.Request) (any, error) {
	out, err := rpc.Call(r.Context(), s.deps.Caller, rpc.OperatorDisconnected, &rpc.DisconnectedRequest{Target: edge.Target(r)})
	if err != nil {
		return nil, err
	}
	out.Agents = edge.List(out.Agents)
	return out, nil
}
