package records

import (
	"context"
	"errors"
	"net/http"
	"strings"

	"consul.internal/httpapi/edge"
	"consul.internal/internal/fault"
	"consul.internal/internal/fields"
	"consul.internal/model/dnszone"
	"consul.internal/rpc"
)

// Own lets a write wait until the local agent's DNS server serves the change.
type Own struct {
	// Token returns the agent's DNS token.
	Token func() string
	// WaitIndex waits until the DNS server has all changes up to the given raft index of the local datacenter.
	WaitIndex func(ctx context.Context, index uint64) error
}

type handlers struct {
	*edge.Base
	own Own
	// fetches is a semaphore that limits concurrent reads of complete zones.
	fetches chan struct{}
}

// Routes returns the routes below /v1/dns/zones and /v1/dns/keys, and /v1/dns/records.
func Routes(b *edge.Base, own Own) []edge.Route {
	h := handlers{b, own, make(chan struct{}, 2)}
	closest := func(w http.ResponseWriter, r *http.Request) (any, error) { return h.records(w, r, "") }
	batch := edge.Own[dnszone.Batch](fields.RefuseAll, "cas", "create", "upload", "part", "more", "dry-run", "restore", "serial")
	return []edge.Route{
		edge.Get("/v1/dns/keys", h.explained(h.keys)),
		edge.On("/v1/dns/keys/", h.explained(h.key), http.MethodPut, http.MethodDelete).
			Takes(edge.OwnBare().For(http.MethodDelete), edge.Own[dnszone.TSIGKey](fields.RefuseAll)),
		edge.GetPut("/v1/dns/records", h.explained(closest)).Takes(batch),
		edge.Get("/v1/dns/zones", h.explained(h.list)),
		edge.On("/v1/dns/zones/", h.explained(h.zone), http.MethodGet, http.MethodPut, http.MethodDelete).Takes(
			edge.OwnBare("cas").For(http.MethodDelete), batch.Below("/records"), edge.OwnBare("id", "force").Below("/accept"),
			edge.OwnBare("force").Below("/detach"), edge.Own[dnszone.Configuration](fields.RefuseAll, "cas"),
		),
	}
}

// zone serves a zone and its records. The name of a reverse zone may have a slash (RFC 2317).
func (h handlers) zone(w http.ResponseWriter, r *http.Request) (any, error) {
	item, err := edge.Item(r, "Missing DNS zone")
	if err != nil {
		return nil, err
	}
	item, records := strings.CutSuffix(strings.TrimSuffix(item, "/"), "/records")
	item, accept := strings.CutSuffix(item, "/accept")
	item, detach := strings.CutSuffix(item, "/detach")
	zone, err := dnszone.ParseName(item)
	switch {
	case err != nil:
		return nil, err
	case records:
		return h.records(w, r, zone)
	case accept:
		return h.changeSource(w, r, zone, rpc.ZoneAccept)
	case detach:
		return h.changeSource(w, r, zone, rpc.ZoneDetach)
	case r.Method == http.MethodPut:
		return h.put(w, r, zone)
	case r.Method == http.MethodDelete:
		return h.delete(w, r, zone)
	}
	return h.get(w, r, zone)
}

// records reads or writes the records of a zone. If zone is "", the closest zone that encloses the record's name is used.
func (h handlers) records(w http.ResponseWriter, r *http.Request, zone string) (any, error) {
	switch r.Method {
	case http.MethodGet:
		return h.read(w, r, zone)
	case http.MethodPut:
		return h.write(w, r, zone)
	}
	w.Header().Set("Allow", "OPTIONS,GET,PUT")
	return nil, edge.Failed(http.StatusMethodNotAllowed, `method DELETE not allowed: PUT a change with the verb "delete"`)
}

// explained wraps handle to return a clear error if a server is too old to support DNS zones. Such a server returns fault.NotFound,
// just as for a missing zone, so the wrapper calls ZoneList to tell the two cases apart.
func (h handlers) explained(handle edge.Handler) edge.Handler {
	return func(w http.ResponseWriter, r *http.Request) (any, error) {
		v, err := handle(w, r)
		if !errors.Is(err, fault.NotFound) {
			return v, err
		}
		in := &rpc.ZoneListRequest{ReadOptions: rpc.ReadOptions{Target: edge.Target(r)}} // by default ask the leader, as a write does
		if read, invalid := h.ReadOptions(r); invalid == nil && r.Method == http.MethodGet {
			in.Consistency = read.Consistency
		}
		if _, again := rpc.Call(r.Context(), h.Caller, rpc.ZoneList, in); errors.Is(again, fault.NotFound) {
			err = fault.Newf(fault.Conflict, "a server runs a release without DNS zones: upgrade the servers of all datacenters first")
		}
		return nil, err
	}
}
