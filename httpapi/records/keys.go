package records

import (
	"net/http"

	"consul.internal/httpapi/edge"
	"consul.internal/internal/fault"
	"consul.internal/model/dnszone"
	"consul.internal/rpc"
)

// keys serves GET /v1/dns/keys.
func (h handlers) keys(w http.ResponseWriter, r *http.Request) (any, error) {
	if edge.Parameter(r, "filter") != "" {
		return nil, edge.BadRequest("?filter is not supported for TSIG keys")
	}
	opts, err := h.ReadOptions(r)
	if err != nil {
		return nil, err
	}
	out, err := rpc.Call(r.Context(), h.Caller, rpc.TSIGList, &rpc.TSIGListRequest{ReadOptions: opts})
	if err != nil {
		return nil, err
	}
	edge.SetMeta(w, r, &out.ReadMeta)
	list := make([]*dnszone.TSIGKey, len(out.Keys))
	for i, k := range out.Keys {
		list[i] = k.Displayed()
	}
	return list, nil
}

// key serves PUT and DELETE /v1/dns/keys/<name>.
func (h handlers) key(w http.ResponseWriter, r *http.Request) (any, error) {
	name, err := edge.Item(r, "Missing TSIG key")
	if err != nil {
		return nil, err
	}
	in, method := &rpc.TSIGRequest{Target: edge.Target(r)}, rpc.TSIGDelete
	if r.Method == http.MethodPut {
		if _, err := decode(r, &in.Key); err != nil {
			return nil, err
		}
		if method = rpc.TSIGCreate; in.Key.Name != "" && in.Key.Name != name {
			return nil, edge.BadRequest("leave Name out of the body: the path has the name")
		}
		if err := in.Key.CheckGivenNames(); err != nil {
			return nil, err
		}
	}
	in.Key.Name = name
	out, err := rpc.Call(r.Context(), h.Caller, method, in)
	if err != nil {
		return nil, err
	}
	if out.Key == nil {
		return nil, fault.Newf(fault.NotFound, `TSIG key %.100q does not exist: "consul dns key list" shows those that do`, name)
	}
	out.Warnings.AddTo(w.Header())
	return out.Key.Displayed(), nil
}
