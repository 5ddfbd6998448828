package httpapi

import (
	"errors"
	"net/http"

	"consul.internal/acl"
	"consul.internal/httpapi/edge"
	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/rpc"
)

// raftForks serves GET /v1/operator/raft/forks. Any server answers it.
func (s operatorAPI) raftForks(_ http.ResponseWriter, r *http.Request) (any, error) {
	in := &rpc.RaftConfigurationRequest{ReadOptions: rpc.ReadOptions{Target: edge.Target(r), Consistency: rpc.Stale}}
	out, err := rpc.Call(r.Context(), s.deps.Caller, rpc.RaftForks, in)
	if err != nil {
		return nil, err
	}
	out.Servers = edge.List(out.Servers)
	return out, nil
}

type giveWayBody struct{ DryRun bool }

// raftGiveWay serves PUT /v1/operator/raft/give-way. It concerns only this server, and needs no leader. Root needs no token, because
// this server's history may lack the present tokens.
func (s operatorAPI) raftGiveWay(_ http.ResponseWriter, r *http.Request) (any, error) {
	if edge.Root(r) == nil {
		if err := s.Need(r, acl.Operator, "", acl.Write); err != nil {
			return nil, err
		}
	}
	dry, err := edge.Bool(r, "dry-run")
	if err != nil {
		return nil, err
	}
	var body giveWayBody
	if r.ContentLength != 0 {
		if err := edge.Decode(r, &body); err != nil {
			return nil, err
		}
	}
	if dc := edge.Target(r).Datacenter; s.deps.GiveWay == nil || (dc != "" && !catalog.EqualFold(dc, s.config().Datacenter)) {
		return nil, edge.BadRequest("Only a server can drop its own history: send the request to the HTTP port of that server")
	}
	out, err := s.deps.GiveWay(r.Context(), dry || body.DryRun)
	if errors.Is(err, fault.Conflict) {
		return nil, edge.Failed(http.StatusConflict, err.Error())
	}
	if err != nil {
		return nil, err
	}
	out.Allies = edge.List(out.Allies)
	return out, nil
}
