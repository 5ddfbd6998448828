package httpapi

import (
	"net/http"

	"consul.internal/httpapi/edge"
	"consul.internal/rpc"
)

// federationOverview serves GET /v1/operator/federation/status.
func (s operatorAPI) federationOverview(_ http.ResponseWriter, r *http.Request) (any, error) {
	out, err := rpc.Call(r.Context(), s.deps.Caller, rpc.FederationOverview, &rpc.FederationOverviewRequest{Target: edge.Target(r)})
	if err != nil {
		return nil, err
	}
	out.Links, out.Problems, out.Notes = edge.List(out.Links), edge.List(out.Problems), edge.List(out.Notes)
	return out, nil
}
