// Package objects lists the objects of generic.Kinds over HTTP.
package objects

import (
	"net/http"

	"consul.internal/httpapi/edge"
	"consul.internal/model/generic"
	"consul.internal/rpc"
)

// Routes returns GET /v1/<kind> for each kind.
func Routes(b *edge.Base) (all []edge.Route) {
	for _, kind := range generic.Kinds() {
		all = append(all, edge.Get("/v1/"+kind, handlers{b, kind}.list))
	}
	return all
}

type handlers struct {
	*edge.Base
	kind string
}

func (h handlers) list(w http.ResponseWriter, r *http.Request) (any, error) {
	if edge.Parameter(r, "filter") != "" {
		return nil, edge.BadRequest("?filter is not supported for " + h.kind)
	}
	opts, err := h.ReadOptions(r)
	if err != nil {
		return nil, err
	}
	out, err := rpc.Call(r.Context(), h.Caller, rpc.ObjectList, &rpc.ObjectListRequest{ReadOptions: opts, Kind: h.kind})
	if err != nil {
		return nil, err
	}
	edge.SetMeta(w, r, &out.ReadMeta)
	return edge.List(out.Objects), nil
}
