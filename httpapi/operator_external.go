package httpapi

import (
	"net/http"

	"consul.internal/httpapi/edge"
	"consul.internal/rpc"
)

// externalChecks serves GET /v1/operator/external-checks.
func (s operatorAPI) externalChecks(_ http.ResponseWriter, r *http.Request) (any, error) {
	out, err := rpc.Call(r.Context(), s.deps.Caller, rpc.ExternalStatus, &rpc.ExternalStatusRequest{Target: edge.Target(r)})
	if err != nil {
		return nil, err
	}
	out.Checkers, out.Problems = edge.List(out.Checkers), edge.List(out.Problems)
	return out, nil
}
