package httpapi

import (
	"net/http"

	"consul.internal/httpapi/edge"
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
	if _, err := rpc.Call(r.Context(), s.deps.Caller, rpc.CatalogHeartbeat, in); err != nil {
		return nil, edge.Remote(err)
	}
	return true, nil
}
