package httpapi

import (
	"errors"
	"net/http"

	"consul.internal/httpapi/edge"
	"consul.internal/internal/fault"
	"consul.internal/rpc"
)

// raftForks serves GET /v1/operator/raft/forks. Any server answers it.
func (s operatorAPI) raftForks(_ http.ResponseWriter, r *http.Request) (any, error) {
	in := &rpc.RaftConfigurationRequest{ReadOptions: rpc.ReadOptions{Target: edge.Target(r), Consistency: rpc.Stale}}
	out, err := rpc.Call(r.Context(), s.deps.Caller, rpc.RaftForks, in)
	if errors.Is(err, fault.NotFound) {
		return nil, edge.Failed(http.StatusNotFound, "the servers are too old to compare their histories: upgrade them to release 0.6.0")
	}
	if err != nil {
		return nil, err
	}
	out.Servers = edge.List(out.Servers)
	return out, nil
}
