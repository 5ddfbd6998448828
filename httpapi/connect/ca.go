package connect

import (
	"cmp"
	"encoding/json"
	"net/http"
	"strconv"

	"consul.internal/federation"
	"consul.internal/httpapi/edge"
	"consul.internal/internal/fields"
	"consul.internal/mesh/leaf"
	"consul.internal/model/ca"
	"consul.internal/rpc"
)

type Deps struct {
	Leaves    *leaf.Manager
	HasLeader func() bool
	// Servers returns the local datacenter's servers in a new slice. To returns a Caller for the server with the given ID.
	Servers func() []federation.Server
	To      func(id string) rpc.Caller
}

type handlers struct {
	*edge.Base
	Deps
}

// Routes returns the CA and leaf certificate routes, wrapping the operator-only ones in
// operatorRead.
func Routes(b *edge.Base, deps Deps, operatorRead func(edge.Handler) edge.Handler) []edge.Route {
	h := handlers{b, deps}
	return []edge.Route{
		edge.Get("/v1/agent/connect/ca/leaf/", h.leaf),
		edge.Get("/v1/agent/connect/ca/roots", h.agentRoots),
		edge.GetPut("/v1/connect/ca/configuration", h.configuration).Takes(edge.Consuls[configurationFields](fields.Decoded)),
		edge.Get("/v1/connect/ca/roots", h.roots),
		edge.Get("/v1/internal/connect/ca/status", operatorRead(h.status)),
	}
}

// setMeta sets the query metadata headers that Consul sends with the CA roots.
func setMeta(w http.ResponseWriter, r *http.Request, m *rpc.ReadMeta) {
	edge.SetMeta(w, r, m)
	w.Header().Del("X-Consul-Effective-Consistency")
}

func (h handlers) roots(w http.ResponseWriter, r *http.Request) (any, error) {
	opts, err := h.ReadOptions(r)
	if err != nil {
		return nil, err
	}
	pem, err := strconv.ParseBool(cmp.Or(edge.Parameter(r, "pem"), "false"))
	if err != nil {
		return nil, edge.BadRequest("The 'pem' query parameter must be a boolean value")
	}
	out, err := rpc.Call(r.Context(), h.Caller, rpc.CARoots, &rpc.CARootsRequest{ReadOptions: opts, Create: true})
	if err != nil {
		return nil, edge.Remote(err)
	}
	if pem {
		w.Header().Set("Content-Type", "application/pem-certificate-chain")
		return edge.Raw(out.Roots.PEM()), nil
	}
	setMeta(w, r, &out.ReadMeta)
	return out.Roots, nil
}

func (h handlers) configuration(_ http.ResponseWriter, r *http.Request) (any, error) {
	if r.Method == http.MethodPut {
		return nil, h.configure(r)
	}
	opts, err := h.ReadOptions(r)
	if err != nil {
		return nil, err
	}
	out, err := rpc.Call(r.Context(), h.Caller, rpc.CAConfigGet, &opts)
	if err != nil {
		return nil, edge.Remote(err)
	}
	return out.Config, nil
}

// configurationFields describes the provider's settings. As in Consul, unknown ones are stored.
type configurationFields struct {
	Config ca.Settings `unknown:"warn" keys:"snake"`
}

func (h handlers) configure(r *http.Request) error {
	var body struct {
		ca.Config
		Force           bool `json:"force_without_cross_signing"`
		DropFormerRoots bool
	}
	dec := json.NewDecoder(r.Body)
	dec.DisallowUnknownFields()
	if err := dec.Decode(&body); err != nil {
		return edge.DecodeFailed(err)
	}
	body.ForceWithoutCrossSigning = body.ForceWithoutCrossSigning || body.Force
	method := rpc.CAConfigSet
	if body.DropFormerRoots {
		method = rpc.CADropRoots
	}
	_, err := rpc.Call(r.Context(), h.Caller, method, &rpc.CAConfigRequest{Target: edge.Target(r), Config: body.Config})
	return edge.Remote(err)
}

func (h handlers) status(_ http.ResponseWriter, r *http.Request) (any, error) {
	servers, err := h.authorityStatus(r.Context(), edge.Token(r))
	return ca.Status{Leaves: edge.List(h.Leaves.Lifetimes()), Servers: edge.List(servers)}, edge.Remote(err)
}
