package httpapi

import (
	"errors"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"consul.internal/httpapi/edge"
	"consul.internal/internal/fault"
	"consul.internal/model/configentry"
	"consul.internal/rpc"
)

// configRoutes returns the routes under /v1/config.
func configRoutes(b *edge.Base) []edge.Route {
	a := configHandlers{b}
	return []edge.Route{
		edge.Put("/v1/config", a.write).Takes(edge.Write{}), // the decoder of config entries refuses unknown fields
		edge.On("/v1/config/", a.below, http.MethodGet, http.MethodDelete).Takes(edge.Bare()),
		edge.Get("/v1/internal/config/waiting/", a.waiting),
	}
}

type configHandlers struct{ *edge.Base }

// write stores the config entry sent in the request body.
func (a configHandlers) write(w http.ResponseWriter, r *http.Request) (any, error) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return nil, edge.DecodeFailed(err)
	}
	e, err := configentry.DecodeJSON(body)
	if err == nil {
		err = e.CheckShape()
	}
	if err != nil {
		return nil, edge.BadRequest("Request decoding failed: " + err.Error())
	}
	in := &rpc.ConfigApplyRequest{Target: edge.Target(r), Put: e, Restore: edge.Restores(r)}
	copied, _ := edge.Bool(r, "copy") // an invalid value counts as false
	in.CheckFilters = !copied && !in.Restore
	if in.CAS, err = cas(r); err != nil {
		return nil, err
	}
	out, err := rpc.Call(r.Context(), a.Caller, rpc.ConfigApply, in)
	if err != nil {
		return nil, edge.Remote(err)
	}
	out.Warnings.AddTo(w.Header())
	return out.Done, nil
}

// cas returns the check-and-set index from the ?cas parameter, or nil if there is none.
func cas(r *http.Request) (*uint64, error) {
	v := r.URL.Query().Get("cas")
	if v == "" {
		return nil, nil
	}
	n, err := strconv.ParseUint(v, 10, 64)
	if err != nil {
		return nil, edge.Failed(http.StatusInternalServerError, err.Error()) // 500 as in Consul
	}
	return &n, nil
}

func (a configHandlers) below(w http.ResponseWriter, r *http.Request) (any, error) {
	kind, name, both := strings.Cut(r.PathValue("item"), "/")
	if r.Method == http.MethodDelete {
		return a.remove(w, r, kind, name)
	}
	opts, err := a.ReadOptions(r)
	if err != nil {
		return nil, err
	}
	if opts.Filter != "" && both {
		return nil, edge.Failed(http.StatusInternalServerError,
			"Failed to create boolean expression evaluator: a single config entry cannot be filtered: filter the list of its kind")
	}
	if opts.Filter != "" && kind == configentry.KindServiceIntentions { // as in Consul
		return nil, edge.Failed(http.StatusInternalServerError,
			"Failed to create boolean expression evaluator: service-intentions cannot be filtered: filter /v1/connect/intentions")
	}
	if !both {
		in := &rpc.ConfigListRequest{ReadOptions: opts, Kind: kind}
		out, err := edge.Read(w, r, a.Caller, rpc.ConfigList, in)
		if err != nil {
			return nil, err
		}
		omitConsistency(w)
		return edge.List(out.Entries), nil
	}
	out, err := edge.Read(w, r, a.Caller, rpc.ConfigGet, &rpc.ConfigGetRequest{ReadOptions: opts, Kind: kind, Name: name})
	if errors.Is(err, fault.NotFound) {
		return nil, edge.Failed(http.StatusNotFound, err.Error())
	}
	if err != nil {
		return nil, err
	}
	omitConsistency(w)
	return out.Entries[0], nil
}

// waiting lists the config entries of one kind that must be written again before the mesh proxy applies their settings.
func (a configHandlers) waiting(w http.ResponseWriter, r *http.Request) (any, error) {
	opts, err := a.ReadOptions(r)
	if err != nil {
		return nil, err
	}
	out, err := edge.Read(w, r, a.Caller, rpc.ConfigList, &rpc.ConfigListRequest{ReadOptions: opts, Kind: r.PathValue("item")})
	if err != nil {
		return nil, err
	}
	return edge.List(slices.DeleteFunc(slices.Clone(out.Entries), func(e *configentry.Entry) bool { return !e.Waits() })), nil
}

// omitConsistency removes a header that Consul does not send for these endpoints.
func omitConsistency(w http.ResponseWriter) { w.Header().Del("X-Consul-Effective-Consistency") }

// remove deletes a config entry. With ?cas, the response reports whether the entry was deleted;
// otherwise it is an empty object.
func (a configHandlers) remove(w http.ResponseWriter, r *http.Request, kind, name string) (any, error) {
	if kind == "" || name == "" {
		return nil, edge.Failed(http.StatusNotFound, "Must provide both a kind and name to delete")
	}
	in := &rpc.ConfigApplyRequest{Target: edge.Target(r), Kind: kind, Name: name}
	var err error
	if in.CAS, err = cas(r); err != nil {
		return nil, err
	}
	out, err := rpc.Call(r.Context(), a.Caller, rpc.ConfigApply, in)
	if err != nil {
		return nil, edge.Remote(err)
	}
	out.Warnings.AddTo(w.Header())
	if in.CAS != nil {
		return out.Done, nil
	}
	return struct{}{}, nil
}
