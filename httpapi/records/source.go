package records

import (
	"net/http"

	"consul.internal/httpapi/edge"
	"consul.internal/model/dnszone"
	"consul.internal/rpc"
)

// changeSource serves PUT /v1/dns/zones/<zone>/accept and /detach.
func (h handlers) changeSource(w http.ResponseWriter, r *http.Request, zone string,
	method rpc.Method[rpc.ZoneSourceRequest, rpc.ZoneApplyReply]) (any, error) {
	if r.Method != http.MethodPut {
		w.Header().Set("Allow", "OPTIONS,PUT")
		return nil, edge.Failed(http.StatusMethodNotAllowed, "method "+r.Method+" not allowed: use PUT")
	}
	force, err := edge.Bool(r, "force")
	if err != nil {
		return nil, err
	}
	in := &rpc.ZoneSourceRequest{Target: edge.Target(r), Zone: zone, Held: edge.Parameter(r, "id"), Force: force}
	if method.Name == rpc.ZoneAccept.Name && in.Held == "" {
		return nil, edge.BadRequest("?id is missing: give Copy.Held.ID of the DNS zone")
	}
	out, err := rpc.Call(r.Context(), h.Caller, method, in)
	if err != nil {
		return nil, err
	}
	out.Warnings.AddTo(w.Header())
	h.await(r.Context(), w, out.Zone, false)
	return dnszone.Result{Zone: out.Zone.Description(), Changed: true}, nil
}
