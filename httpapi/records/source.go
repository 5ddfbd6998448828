package records

import (
	"errors"
	"net/http"

	"consul.internal/httpapi/edge"
	"consul.internal/internal/fault"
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

// undoOutdated deletes a newly created TSIG key, and returns an error, if the key lacks the requested secret or additional
// zones. That happens with a leader that runs release 0.3.0, which ignores both fields.
func (h handlers) undoOutdated(r *http.Request, in *rpc.TSIGRequest, made *dnszone.TSIGKey) error {
	if (in.Key.Secret == "" || made.Secret == in.Key.Secret) && len(made.MoreZones) == len(in.Key.MoreZones) {
		return nil
	}
	_, err := rpc.Call(r.Context(), h.Caller, rpc.TSIGDelete, in)
	return errors.Join(fault.Newf(fault.Conflict, "a key with a supplied secret or several DNS zones needs release 0.4.0 on all servers"), err)
}

// undoOutdatedZone returns an error if a leader that runs release 0.3.0 has ignored the requested zone type. If the write
// created the zone, undoOutdatedZone also deletes it, because the empty zone would answer NXDOMAIN for all its names.
func (h handlers) undoOutdatedZone(r *http.Request, in *rpc.ZoneApplyRequest, out *rpc.ZoneApplyReply) (err error) {
	if in.Settings == nil || in.More || in.Settings.Type() == out.Zone.Settings.Type() {
		return nil
	}
	if z := out.Zone; out.Changed && z.CreateIndex == z.ModifyIndex {
		_, err = rpc.Call(r.Context(), h.Caller, rpc.ZoneDelete, &rpc.ZoneDeleteRequest{Target: in.Target, Zone: z.Name, CAS: &z.ModifyIndex})
	}
	return errors.Join(fault.Newf(fault.Conflict, "%s zones need release 0.4.0 on all servers: upgrade them first", in.Settings.Type()), err)
}
