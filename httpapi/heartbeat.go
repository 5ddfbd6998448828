package httpapi

import (
	"errors"
	"net/http"

	"consul.internal/httpapi/edge"
	"consul.internal/internal/fault"
	"consul.internal/rpc"
)

// heartbeatBody may have unknown fields, so that a newer consul-kubernetes keeps its services alive at an older agent.
type heartbeatBody struct {
	Node     string
	Meta     map[string]string
	Outdated bool
}

func (s catalogAPI) heartbeat(_ http.ResponseWriter, r *http.Request) (any, error) {
	var body heartbeatBody
	if err := edge.Decode(r, &body); err != nil {
		return nil, err
	}
	if body.Node == "" {
		return nil, edge.BadRequest("Must provide node")
	}
	in := &rpc.HeartbeatRequest{Target: edge.Target(r), Node: body.Node, Meta: body.Meta, Outdated: body.Outdated}
	_, err := rpc.Call(r.Context(), s.deps.Caller, rpc.CatalogHeartbeat, in)
	switch {
	case errors.Is(err, fault.NotFound): // answer 404, as an agent of release 0.2.0 does for this path
		return nil, fault.Newf(fault.NotFound, "the leader takes no heartbeats: upgrade all servers")
	case err != nil:
		return nil, edge.Remote(err)
	}
	return true, nil
}
