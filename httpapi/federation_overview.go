package httpapi

import (
	"errors"
	"net/http"

	"consul.internal/httpapi/edge"
	"consul.internal/internal/fault"
	"consul.internal/rpc"
)

// federationOverview serves GET /v1/operator/federation/status.
func (s operatorAPI) federationOverview(_ http.ResponseWriter, r *http.Request) (any, error) {
	out, err := rpc.Call(r.Context(), s.deps.Caller, rpc.FederationOverview, &rpc.FederationOverviewRequest{Target: edge.Target(r)})
	if errors.Is(err, fault.NotFound) { // answer 404, as an agent of release 0.2.0 does for this path
		return nil, edge.Failed(http.StatusNotFound, "the server is too old to report on the federation: upgrade it to release 0.3.0")
	}
	if err != nil {
		return nil, err
	}
	out.Links, out.Problems, out.Notes = edge.List(out.Links), edge.List(out.Problems), edge.List(out.Notes)
	return out, nil
}
