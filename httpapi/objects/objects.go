// Package objects serves the HTTP endpoints for each kind of object that package generic declares.
package objects

import (
	"fmt"
	"net/http"
	"strconv"

	"consul.internal/generic"
	"consul.internal/httpapi/edge"
	"consul.internal/internal/fault"
	"consul.internal/rpc"
)

// Routes returns GET /v1/<kind>, and GET, PUT and DELETE /v1/<kind>/<name>.
func Routes(b *edge.Base, kinds []generic.Kind) (all []edge.Route) {
	for _, k := range kinds {
		h := handlers{b, k.Name}
		all = append(all, edge.Get(k.Path(), h.list))
		if !k.Managed {
			all = append(all, edge.On(k.Path()+"/", h.object, http.MethodGet, http.MethodPut, http.MethodDelete))
		}
	}
	return all
}

type handlers struct {
	*edge.Base
	kind string
}

func (h handlers) list(w http.ResponseWriter, r *http.Request) (any, error) { return h.read(w, r, "") }

func (h handlers) object(w http.ResponseWriter, r *http.Request) (any, error) {
	name, err := edge.Item(r, "Missing name")
	if err != nil {
		return nil, err
	}
	if r.Method == http.MethodPut || r.Method == http.MethodDelete {
		return h.write(r, name)
	}
	found, err := h.read(w, r, name)
	if err != nil {
		return nil, err
	}
	if len(found) == 0 {
		return nil, fault.Newf(fault.NotFound, "%s: %.140q does not exist", h.kind, name)
	}
	return found[0], nil
}

func (h handlers) read(w http.ResponseWriter, r *http.Request, name string) ([]*generic.Object, error) {
	if edge.Parameter(r, "filter") != "" {
		return nil, edge.BadRequest("?filter is not supported for " + h.kind)
	}
	opts, err := h.ReadOptions(r)
	if err != nil {
		return nil, err
	}
	out, err := rpc.Call(r.Context(), h.Caller, rpc.ObjectList, &rpc.ObjectListRequest{ReadOptions: opts, Kind: h.kind, Name: name})
	if err != nil {
		return nil, err
	}
	edge.SetMeta(w, r, &out.ReadMeta)
	return edge.List(out.Objects), nil
}

// write stores or deletes an object. It returns false if the ?cas index does not match.
func (h handlers) write(r *http.Request, name string) (done bool, err error) {
	in := &rpc.ObjectApplyRequest{Target: edge.Target(r), Kind: h.kind, Name: name, Delete: r.Method == http.MethodDelete}
	if edge.Has(r, "cas") {
		index, err := strconv.ParseUint(edge.Parameter(r, "cas"), 10, 64)
		if err != nil {
			return false, edge.BadRequest(fmt.Sprintf("?cas is %.40q: give a whole number", edge.Parameter(r, "cas")))
		}
		in.CAS = &index
	}
	if in.Value, err = edge.Body(r); err != nil {
		return false, err
	}
	out, err := rpc.Call(r.Context(), h.Caller, rpc.ObjectApply, in)
	return err == nil && out.Done, err
}
